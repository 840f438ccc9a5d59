import { join } from 'node:path';
import { afterAll, beforeAll, expect, inject, test } from 'vitest';
import { type Program, startProgram } from '../kafka-clients/program.ts';

/** Where `tools/install/amqp-clients.sh` puts what the programs are made of. */
export const BUILT: string = join(import.meta.dirname, '../../.cache/amqp-clients');

/** What it shows, the step of the program that does it, and what that answers. */
type Step = readonly [what: string, step: string, answer: unknown];

/**
 * A test for each step of a program that uses one client as its manual does. It is asked as those of Kafka's clients
 * are (../kafka-clients/program.ts).
 */
export function stepsOf(client: string, command: readonly string[], steps: readonly Step[]): void {
  let program: Program;
  beforeAll(() => {
    program = startProgram(command, client, inject('amqp'));
  });
  afterAll(() => program.end());
  test.each(steps)(`${client}: %s`, async (_, step, answer) => expect(await program.do(step)).toEqual(answer));
}
