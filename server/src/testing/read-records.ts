import { Pace, RobustError, type Shard, type StorageAdapter, StorageError, systemClock } from '@robustmq/core';
import { didYouMean } from '@robustmq/core/internal/cli';
import { recordsIn } from '../features/records/record-lines.ts';
import { type RecordJson, toJson } from '../features/records/record-to-json.ts';

const MiB = 1024 * 1024;
/** The records travel to the test process as one string. */
const MAX_JSON_BYTES = 64 * MiB;

/** Implements `TestBroker.records`. */
export async function readRecords(storage: StorageAdapter, name: string): Promise<RecordJson[]> {
  const topic = storage.topic(name);
  if (topic === undefined) {
    const names = [...storage.topics()].flatMap((each) => (each.internal ? [] : each.name));
    throw new StorageError('TOPIC_UNKNOWN', `the topic ${name} does not exist`, {
      hint: didYouMean(String(name), names) ?? "List it in startBroker's topics",
    });
  }
  const records: RecordJson[] = [];
  let bytes = 0;
  for (const shard of storage.shards(topic))
    for await (const record of recordsOf(shard)) {
      bytes += Buffer.byteLength(JSON.stringify(record));
      if (bytes > MAX_JSON_BYTES)
        throw new RobustError('USAGE', `the records of ${name} exceed ${MAX_JSON_BYTES / MiB} MiB as JSON`, {
          hint: 'Read them with a consumer',
        });
      records.push(record);
    }
  return records;
}

async function* recordsOf(shard: Shard): AsyncGenerator<RecordJson> {
  const { logStart, lastStable } = await shard.offsets();
  for (let at = logStart; at < lastStable; ) {
    const read = await shard.read(at, { maxBytes: MiB, isolation: 'stable' });
    for await (const records of recordsIn(read, at, new Pace(systemClock)))
      for (const record of records) yield toJson(record, shard.index);
    if (read.next === at) return;
    at = read.next;
  }
}
