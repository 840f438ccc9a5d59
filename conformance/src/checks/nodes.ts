import assert from 'node:assert/strict';
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import type { OpenEngineInstance, StorageEngine } from '@robustmq/core';
import { MemoryMeta } from '@robustmq/core/testing';
import { batch, bodyOf } from '../batches.ts';
import { appendsDurably, type Check, type EngineTrial, NotClaimed } from '../check.ts';
import { refused, settled } from '../expect.ts';
import { withScratch } from '../faults/scratch.ts';
import { withTimeout } from '../faults-io/ledger.ts';
import { assertReads, fill, open } from './segments.ts';
import { assertCovers } from './takeovers.ts';

const INITIAL_APPENDS = 10;
const IN_FLIGHT_APPENDS = 30;

export const nodeChecks: readonly Check[] = [
  {
    id: 'SHARD-286',
    level: 'MUST',
    area: 'capabilities',
    subject: 'engine',
    promise: "let one node read, fence and recover another node's segments, if it declares `placement` cluster",
    why: 'Shards move based on this declaration, while the former owner may still be writing. A store mounted on only one machine, or a fence known to only one process, otherwise goes unnoticed until a failover.',
    claimed: (capabilities, harness) => capabilities.placement === 'cluster' && appendsDurably(capabilities, harness),
    run: (trial) => withNodes(trial, async (start) => takeOver((await start(1)).engine, (await start(2)).engine)),
  },
];

/**
 * Calls `use` with a function that opens an engine instance for a node, in its own directory. All instances share one
 * Meta and are closed afterwards.
 */
export function withNodes(
  { harness: { workshop } }: EngineTrial,
  use: (start: (node: number) => Promise<OpenEngineInstance>) => Promise<void>,
): Promise<void> {
  return withScratch(async (dir) => {
    if (workshop === undefined) throw new NotClaimed('the harness has no workshop');
    const meta = new MemoryMeta();
    const opened: OpenEngineInstance[] = [];
    try {
      await use(async (node) => {
        const own = join(dir, String(node));
        await mkdir(own);
        const { instance } = await withTimeout('open', workshop.open({ dir: own, meta, node }));
        opened.push(instance);
        return instance;
      });
    } finally {
      for (const instance of opened.toReversed()) await withTimeout('close', instance.close());
    }
  });
}

async function takeOver(from: StorageEngine, to: StorageEngine): Promise<void> {
  const sealed = await open(from, { id: 'sealed' });
  const sealedBodies = await fill(sealed, INITIAL_APPENDS);
  await sealed.seal();
  await assertReads(to, 'sealed', sealedBodies);

  const writer = await open(from, { id: 'moved' });
  const bodies = await fill(writer, INITIAL_APPENDS);
  const append = (): ReturnType<typeof settled> => {
    const base = bodies.length;
    const bytes = batch({ base, tag: `flight-${base}` });
    bodies.push(bodyOf(bytes));
    return settled(writer.append([bytes], { base }));
  };
  const calls = Array.from({ length: IN_FLIGHT_APPENDS / 2 }, append);
  await calls[0];
  // these are in flight even if the first group has settled
  for (let i = 0; i < IN_FLIGHT_APPENDS / 2; i++) calls.push(append());
  const { end } = await withTimeout('recover', to.recover('moved', { epoch: 2 }));
  assertCovers(await withTimeout('an append', Promise.all(calls)), end - INITIAL_APPENDS, 'another node found');
  const base = INITIAL_APPENDS + IN_FLIGHT_APPENDS;
  await refused(withTimeout('append', writer.append([batch({ base })], { base })), [
    'FENCED',
    'WRITER_FAILED',
    'SEGMENT_SEALED',
    'OFFSET_MISMATCH',
  ]);
  await assertReads(to, 'moved', bodies.slice(0, end));
  await assertReads(from, 'moved', bodies.slice(0, end));

  const next = await open(to, { id: 'next', base: end, epoch: 2 });
  assert.deepEqual(await next.append([batch({ base: end })], { base: end }), { next: end + 1 });
  await to.delete('sealed');
  await refused(from.openReader('sealed'), ['SEGMENT_UNKNOWN', 'SEGMENT_LOST']);
}
