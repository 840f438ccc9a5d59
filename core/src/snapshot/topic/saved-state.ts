/** Reads the state that brokers had at a snapshot. */
import { checkBatch, forEachBatch } from '../../batch/check.ts';
import { isControl } from '../../batch/header.ts';
import { decodeRecords, type StoredRecord } from '../../batch/records.ts';
import { Pace } from '../../runtime/async/pace.ts';
import type { Clock } from '../../runtime/world.ts';
import { ROW_SHAPE } from '../format.ts';
import type { SnapshotTopics } from './find.ts';

/** The latest value of each wanted key in an internal topic. */
export async function savedRecords(
  snapshot: SnapshotTopics,
  name: string,
  isWanted: (key: string) => boolean,
  clock: Clock,
): Promise<Map<string, Uint8Array>> {
  const values = new Map<string, Uint8Array>();
  for await (const [, record] of savedLog(snapshot, name, clock)) {
    const key = Buffer.from(record.key ?? []).toString();
    if (record.value === null) values.delete(key);
    else if (isWanted(key)) values.set(key, Buffer.from(record.value));
  }
  return values;
}

/** The records of an internal topic, shard by shard. */
export async function* savedLog(
  { folder, topics }: SnapshotTopics,
  name: string,
  clock: Clock,
): AsyncGenerator<readonly [shard: number, record: StoredRecord]> {
  const topic = topics.find((one) => one.name === name);
  const pace = new Pace(clock);
  for (const [shard, segments] of topic ? await folder.segments(topic) : [])
    for (const ref of segments.flatMap(({ chunks }) => chunks)) {
      const [chunk, starts] = [await folder.blob(ref), [] as number[]];
      const logStart = topic?.shards[shard]?.logStart ?? 0;
      forEachBatch(chunk, (header, at) => void (isControl(header) || starts.push(at)), checkBatch);
      for (const at of starts) {
        for (const record of decodeRecords(chunk, {}, at)) if (record.offset >= logStart) yield [shard, record];
        await pace.step();
      }
    }
}

/** The rows of Meta with this prefix. */
export async function savedRows(
  { folder, manifest }: SnapshotTopics,
  prefix: string,
): Promise<Map<string, Uint8Array>> {
  const rows = new Map<string, Uint8Array>();
  for await (const { key, value } of folder.list(manifest.rows, ROW_SHAPE))
    if (key.startsWith(prefix)) rows.set(key, Buffer.from(value, 'base64'));
  return rows;
}
