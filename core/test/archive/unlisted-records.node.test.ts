import { encodeBatch } from '@robustmq/core';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import { afterEach, expect, it } from 'vitest';
import { durableMemoryEngine } from '../storage/durable-memory-engine.ts';
import { batch, type Node, openInstanceOf, openNode, shardOf } from '../storage/harness.ts';
import { TierStores } from './tier-stores.ts';

const WITHIN = 60_000;
let node: Node;
afterEach(() => node.close());

async function start() {
  const [clock, meta] = [new VirtualClock(), new MemoryMeta()];
  const engines = new Map([
    ['disk', await openInstanceOf(durableMemoryEngine(), 'disk', meta, undefined, clock)],
    ['lake', await openInstanceOf(new TierStores().definition('lake'), 'lake', meta, undefined, clock)],
  ]);
  const open = async () => {
    node = await openNode({ clock, meta, engines, defaults: { engine: 'disk' } });
  };
  await open();
  await node.storage.createTopic('t', { overrides: { archive: { to: 'lake', within: WITHIN } } });
  /** Runs a call on the shard, and lets a second pass. */
  const onShard = async (call) => {
    const done = call(await shardOf(node.storage, 't'));
    await clock.advance(0);
    await clock.advance(1000);
    await done;
  };
  return { clock, open, onShard };
}

const ageMs = async () => (await node.storage.archiveStatus()).unlisted[0].ageMs;
const warnings = () => node.storage.status().warnings.map(({ code }) => code);

it('under steady writes, no record stays unlisted for more than 0.8 of archive.within', async () => {
  const { clock, onShard } = await start();
  const ages = [];
  while (ages.length < 200) {
    await onShard((shard) => shard.append([batch(['v'])]));
    ages.push(await ageMs());
  }
  expect(Math.max(...ages)).toBeGreaterThan(0.5 * WITHIN);
  expect(Math.max(...ages)).toBeLessThan(0.8 * WITHIN);
  await clock.advance(2 * WITHIN);
  expect(await ageMs()).toBe(0);
});

it('the records of an open transaction keep their age through a crash, and are overdue until it ends', async () => {
  const { clock, open, onShard } = await start();
  const records = [{ timestamp: 1, key: null, value: Buffer.from('v') }];
  const producer = { id: 1, epoch: 0, sequence: 0 };
  await onShard((shard) => shard.append([encodeBatch(records, { producer, transactional: true })]));
  expect(warnings()).toEqual([]);
  await node.close();
  await clock.advance(WITHIN);
  await open();
  await clock.advance(0);
  await clock.advance(WITHIN);
  expect(await ageMs()).toBeGreaterThanOrEqual(2 * WITHIN);
  expect(warnings()).toEqual(['ARCHIVE_OVERDUE']);
  await onShard((shard) =>
    shard.endTransaction({ producerId: 1, producerEpoch: 0, outcome: 'commit', transaction: 1 }),
  );
  await clock.advance(2 * WITHIN);
  expect([await ageMs(), warnings()]).toEqual([0, []]);
});
