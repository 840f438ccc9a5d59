import type { FastifyInstance } from 'fastify';
import { allow } from '../../admin/allow.ts';
import type { AdminContext } from '../../admin/context.ts';
import { documented } from '../../admin/openapi.ts';
import { CLOCK } from '../../admin/paths.ts';

export interface ClockJson {
  /** The machine's wall time, and the time used for deletion by age, both in ISO 8601. */
  readonly wall: string;
  readonly deletion: string;
  /** Deletion by age is suspended until the new time is accepted or the clock steps back. */
  readonly held: boolean;
}

export function clockRoutes(app: FastifyInstance, context: AdminContext): void {
  app.get(
    CLOCK,
    documented({ summary: 'The time used to delete old data', responses: { 200: 'the time' } }),
    async (request) => {
      allow(request, 'describe');
      return clockJson(context);
    },
  );

  app.post(
    `${CLOCK}/accept`,
    documented({
      summary: "Confirms that the machine's time is correct after a large jump forward",
      authorize: (request) => allow(request, 'alter'),
      responses: { 200: 'the time' },
    }),
    async () => {
      await context.deletion.accept();
      return clockJson(context);
    },
  );
}

function clockJson(context: AdminContext): ClockJson {
  const { clock } = context.deletion;
  return {
    wall: new Date(clock.wall()).toISOString(),
    deletion: new Date(clock.deletion()).toISOString(),
    held: clock.held !== undefined,
  };
}
