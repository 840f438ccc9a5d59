/** A copy that fills a disk would stop all producers, and end the undo of the very topic that it copies. */
import type { AdminContext } from '../../admin/context.ts';
import { spaceUsageOf } from '../../node/engine-facts.ts';
import { isJournal } from '../../node/journal.ts';

/** The bytes that still fit on the instance's disks, taking the other nodes' to be like this one's. */
export async function roomOn({ engines, metrics, storage }: AdminContext, instance: string): Promise<number> {
  const engine = engines().find(({ name }) => name === instance);
  const usage = engine && (await spaceUsageOf(engine, metrics));
  if (engine === undefined || usage?.of !== 'disk') return Number.POSITIVE_INFINITY;
  const { reserveBytes = 0, replicas = 1 } = engine.config;
  const disks = isJournal(engine) ? Math.max(1, storage().placement.nodes().length / Number(replicas)) : 1;
  return Math.max(0, usage.limitBytes - usage.usedBytes - Number(reserveBytes)) * disks;
}
