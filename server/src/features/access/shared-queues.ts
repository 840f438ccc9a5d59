import { AmqpPermissions } from '@robustmq/broker-common/internal';
import { Loop } from '@robustmq/core/internal';
import type { AdminContext } from '../../admin/context.ts';
import type { NodeParts } from '../../node/node-parts.ts';

const INTERVAL_MS = 2000;
const MAX_LISTED = 50;
/** A search is followed by a pause of this many times its duration. */
const PAUSE_FACTOR = 100;

/** Warns of the queues that let a RabbitMQ permission reach other protocols, which may or may not be intended. */
export function warnOfSharedQueues({ access }: AdminContext, parts: NodeParts): void {
  const { machineClock: clock, logger, readiness, shutdown } = parts;
  let names: readonly string[] = [];
  let dueAt = 0;
  const round = async (): Promise<void> => {
    const startedAt = clock.monotonic();
    if (startedAt < dueAt) return;
    names = (await AmqpPermissions.of(access)?.exposedTopics?.(MAX_LISTED + 1)) ?? [];
    dueAt = startedAt + PAUSE_FACTOR * (clock.monotonic() - startedAt);
  };
  const loop = new Loop({ name: 'shared queues', intervalMs: INTERVAL_MS, clock, logger, round });
  loop.start();
  shutdown.add(loop.name, async () => void loop.stop());
  readiness.warningSources.push(() => {
    const listed = names.slice(0, MAX_LISTED).map((name) => JSON.stringify(name));
    const detail = `users with only a RabbitMQ permission reach the topics and MQTT names of these queues: ${listed.join(', ')}${names.length > MAX_LISTED ? ' and more' : ''}`;
    return names.length === 0 ? [] : [{ code: 'QUEUE_SHARES_TOPIC', where: 'access', detail }];
  });
}
