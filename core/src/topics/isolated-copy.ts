/** Moves segments that no shard has out of objects that they share with deleted data, so that those can be deleted. */
import { headCodec, headKey, NEW_HEAD, type SegmentRow, segmentCodec, segmentId, segmentKey } from '../chain/chain.ts';
import type { MetaGuard } from '../meta/port.ts';
import { Pace } from '../runtime/async/pace.ts';
import { dropTrimmed } from '../shard/compaction/drop-trimmed.ts';
import { instanceOf, type ShardEnvironment } from '../shard/environment.ts';
import { chunksOf } from '../shard/read/chunks-of.ts';
import { withReader } from '../shard/read/with-reader.ts';
import { deleteSegment } from '../shard/upkeep/deletion.ts';
import { isNeighbor, replayTo } from '../shard/upkeep/erasure.ts';
import { readBack } from '../shard/upkeep/read-back.ts';

/** @param from the copy has no records below it. @returns the copy's row */
export async function copyIsolated(
  environment: ShardEnvironment,
  row: SegmentRow,
  id: string,
  from?: number,
): Promise<SegmentRow> {
  const { engine } = instanceOf(environment, row.instance);
  return await withReader(engine.openReader(row.id), async (reader) => {
    const { base, end, epoch, bytes } = row;
    const options = {
      base,
      end,
      epoch,
      bytes,
      uid: environment.random.uuid(),
      state: await (from === undefined ? reader.state() : replayTo(reader, row, from)),
      config: {},
    };
    const all = chunksOf(reader, base, end);
    const chunks = from === undefined ? all : dropTrimmed(all, from, new Pace(environment.clock));
    const result = await engine.ingest(id, { ...options, isolated: true }, chunks);
    await readBack(engine, id, { ...options, ...result });
    return { ...row, id, bytes: result.bytes, crc: result.crc, ...(from !== undefined && { erasedTo: from }) };
  });
}

/**
 * For a deleted topic that is kept without its name, and so without owners. An unfinished copy is deleted with it.
 * @param rows each with the index of its shard. @param whileKept holds until its deletion begins
 */
export async function isolateInChains(
  environment: ShardEnvironment,
  topicId: string,
  rows: ReadonlyMap<SegmentRow, number>,
  whileKept: MetaGuard,
): Promise<void> {
  const { meta, random } = environment;
  for (const [row, shard] of [...rows].filter(([one]) => isNeighbor(environment, one))) {
    const [key, putOf] = [
      headKey(topicId, shard),
      (one: SegmentRow) => ({ key: segmentKey(topicId, shard, one.seq), value: segmentCodec.encode(one) }),
    ];
    if (row.state === 'SEALED') {
      const found = await meta.get(key);
      const head = found ? headCodec.decode(found.value, key) : NEW_HEAD;
      const copy = { ...row, seq: head.nextSeq, id: segmentId(topicId, shard, head.nextSeq) };
      const guards = [whileKept, { key, revision: found?.revision ?? 0 }];
      const puts = [{ key, value: headCodec.encode({ ...head, nextSeq: head.nextSeq + 1 }) }];
      const taken = await meta.commit({ id: random.uuid(), guards, puts });
      if (!taken.ok) return;
      await copyIsolated(environment, row, copy.id);
      const swap = {
        guards: [whileKept, { key, revision: taken.revision }],
        puts: [putOf(copy), putOf({ ...row, state: 'DELETING' })],
      };
      if (!(await meta.commit({ id: random.uuid(), ...swap })).ok) return;
    }
    const isReplaced = row.state === 'SEALED' || row.state === 'DELETING';
    if (isReplaced && (await deleteSegment(environment, { ...row, state: 'DELETING' })))
      await meta.commit({ id: random.uuid(), deletes: [putOf(row).key] });
  }
}
