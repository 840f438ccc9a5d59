/** Reads the state that brokers had at a snapshot. */
import { checkBatch, forEachBatch } from '../../batch/check.ts';
import { isControl } from '../../batch/header.ts';
import { decodeRecords } from '../../batch/records.ts';
import { Pace } from '../../runtime/async/pace.ts';
import type { Clock } from '../../runtime/world.ts';
import { ROW_SHAPE } from '../format.ts';
import type { SnapshotTopics } from './find.ts';

/** The latest value of each wanted key in an internal topic. */
export async function savedRecords(
  { folder, topics }: SnapshotTopics,
  name: string,
  isWanted: (key: string) => boolean,
  clock: Clock,
): Promise<Map<string, Uint8Array>> {
  const values = new Map<string, Uint8Array>();
  const topic = topics.find((one) => one.name === name);
  const pace = new Pace(clock);
  for (const ref of [...(topic ? await folder.segments(topic) : []).values()].flat().flatMap(({ chunks }) => chunks)) {
    const [chunk, starts] = [await folder.blob(ref), [] as number[]];
    forEachBatch(chunk, (header, at) => void (isControl(header) || starts.push(at)), checkBatch);
    for (const at of starts) {
      for (const record of decodeRecords(chunk, {}, at)) {
        const key = Buffer.from(record.key ?? []).toString();
        if (record.value === null) values.delete(key);
        else if (isWanted(key)) values.set(key, Buffer.from(record.value));
      }
      await pace.step();
    }
  }
  return values;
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
