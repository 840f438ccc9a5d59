import { brokerServicesOf, type QueueContents } from '@robustmq/broker-common/internal/services';
import { RobustError, type Shard, type StorageAdapter, systemClock } from '@robustmq/core';
import { Pace } from '@robustmq/core/internal/runtime';
import { recordsIn } from '../features/records/record-lines.ts';
import { type RecordJson, toJson } from '../features/records/record-to-json.ts';

const MiB = 1024 * 1024;
/** The records travel to the test process as one string. */
const MAX_JSON_BYTES = 64 * MiB;

/** Implements `TestBroker.records`. */
export async function readRecords(storage: StorageAdapter, name: string, vhost?: string): Promise<RecordJson[]> {
  if (typeof name !== 'string') throw new RobustError('USAGE', 'records needs the name of a topic or queue');
  const isTopic = vhost === undefined && storage.topic(name) !== undefined;
  const contents = isTopic ? name : await brokerServicesOf(storage).queueLookup?.contentsOf(vhost ?? '/', name);
  const records: RecordJson[] = [];
  let bytes = 0;
  for await (const record of recordsOf(storage, contents ?? [])) {
    bytes += Buffer.byteLength(JSON.stringify(record));
    if (bytes > MAX_JSON_BYTES)
      throw new RobustError('USAGE', `the records of ${name} exceed ${MAX_JSON_BYTES / MiB} MiB as JSON`, {
        hint: 'Read them with a consumer',
      });
    records.push(record);
  }
  return records;
}

async function* recordsOf(storage: StorageAdapter, contents: QueueContents): AsyncGenerator<RecordJson> {
  if (typeof contents !== 'string') return yield* contents.map(({ record, shard }) => toJson(record, shard));
  const topic = storage.topic(contents);
  for (const shard of topic ? storage.shards(topic) : []) yield* recordsOfShard(shard);
}

async function* recordsOfShard(shard: Shard): AsyncGenerator<RecordJson> {
  const { logStart, lastStable } = await shard.offsets();
  for (let at = logStart; at < lastStable;) {
    const read = await shard.read(at, { maxBytes: MiB, isolation: 'stable' });
    for await (const records of recordsIn(read, at, new Pace(systemClock)))
      for (const record of records) yield toJson(record, shard.index);
    if (read.next === at) return;
    at = read.next;
  }
}
