/** MB of uncompressed batches for each second of CPU time, summed over all threads. */
import { zstdCompressSync } from 'node:zlib';
import { Schemas } from '@robustmq/broker-common/internal/schemas';
import { systemClock as clock, decodeRecords, noopMetrics, silentLogger } from '@robustmq/core';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import { parquetWriteBuffer } from 'hyparquet-writer';
import type { EncodeRequest } from '../../../tables/src/data-file.ts';
import { ParquetEncoder } from '../../../tables/src/parquet/encoder.ts';
import { BASE_COLUMNS } from '../../../tables/src/schema.ts';
import { eventBatch, FORMATS, type Format } from './events.ts';

const [BATCHES, BATCH_RECORDS, ROUNDS] = [100, 500, 3];
const MERGED_BYTES = 16 * 2 ** 20;

export async function encoding(): Promise<void> {
  const schemas = new Schemas({
    meta: new MemoryMeta(),
    clock,
    random: new SeededRandom(1),
    logger: silentLogger,
    metrics: noopMetrics,
  });
  const encoder = new ParquetEncoder({ schemas, clock, memoryBytes: 2 ** 27 });
  for (const [name, format] of Object.entries(FORMATS)) {
    if (format.schema) await (await schemas.registry()).register(name, { ...format.schema, references: [] });
    const batches = Array.from({ length: BATCHES }, (_, at) => eventBatch(format, BATCH_RECORDS, at * BATCH_RECORDS));
    const bytes = batches.reduce((sum, { length }) => sum + length, 0);
    const topic = { name, settings: format.schema ? { valueSchema: name } : {} };
    const request = { topic, columns: BASE_COLUMNS, shards: [{ shard: 0, from: 0, batches }] };
    const figuresOf = async (write: () => Promise<number> | number): Promise<string> => {
      const size = await write();
      return `${(bytes / 1e6 / (await cpuSeconds(write))).toFixed(1)} MB/s, ${((100 * size) / bytes).toFixed(0)} % of the size`;
    };
    const ours = await figuresOf(() => encodeAll(encoder, request));
    const peer = await figuresOf(() => writeWithLibraries(format, batches));
    const small = await encoder.encode({ ...request, shards: [{ shard: 0, from: 0, batches: batches.slice(0, 6) }] });
    const files = Array(Math.ceil(MERGED_BYTES / small.files[0].stats.bytes)).fill(small.files[0].content);
    const merging = await cpuSeconds(() => encoder.merge(files, small.columns), 1);
    console.log(
      `${name}, ${Math.round(bytes / BATCHES / BATCH_RECORDS)} bytes a record, target ${format.schema ? 10 : 20} MB/s`,
    );
    console.log(`  RobustMQ ${ours}; plain hyparquet-writer ${peer}; merging 16 MiB ${merging.toFixed(2)} s`);
  }
  await Promise.all([encoder.close(), schemas.close()]);
}

/** The median. */
async function cpuSeconds(work: () => unknown, rounds = ROUNDS): Promise<number> {
  const samples: number[] = [];
  while (samples.length < rounds) {
    const before = process.cpuUsage();
    await work();
    const { user, system } = process.cpuUsage(before);
    samples.push((user + system) / 1e6);
  }
  return samples.sort((a, b) => a - b)[rounds >> 1];
}

/** @returns the size of the files */
async function encodeAll(encoder: ParquetEncoder, request: EncodeRequest): Promise<number> {
  const { files, undecoded, stoppedAt } = await encoder.encode(request);
  if (undecoded > 0) throw new Error(`${undecoded} records were not decoded`);
  const rest =
    stoppedAt && (await encodeAll(encoder, { ...request, shards: [{ ...request.shards[0], from: stoppedAt.offset }] }));
  return files.reduce((sum, { stats }) => sum + stats.bytes, rest ?? 0);
}

/** Writes flat columns, without `shard`, `headers` and `error`. */
function writeWithLibraries(format: Format, batches: readonly Uint8Array[]): number {
  const records = batches.flatMap((batch) => decodeRecords(Buffer.from(batch.buffer, batch.byteOffset, batch.length)));
  const values = records.map(({ value }) => format.decode(value));
  const names = new Set(values.slice(0, BATCH_RECORDS).flatMap((value) => Object.keys(value)));
  const columnData = [
    { name: 'offset', data: records.map(({ offset }) => BigInt(offset)) },
    { name: 'timestamp', data: records.map(({ timestamp }) => BigInt(timestamp)) },
    { name: 'key', data: records.map(({ key }) => key) },
    ...[...names].map((name) => ({ name, data: values.map((value) => value[name]) })),
  ];
  return parquetWriteBuffer({ columnData, codec: 'ZSTD', compressors: { ZSTD: (page) => zstdCompressSync(page) } })
    .byteLength;
}
