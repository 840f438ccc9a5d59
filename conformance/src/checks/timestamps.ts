import assert from 'node:assert/strict';
import type { SegmentReader } from '@robustmq/core';
import { BASE_TIMESTAMP, batch } from '../batches.ts';
import { type Check, durable, type EngineTrial } from '../check.ts';
import { settled } from '../expect.ts';
import { chunks, open, storeSegment, verifyWriterAndReader } from './segments.ts';

export const timestampChecks: readonly Check[] = [
  {
    id: 'SHARD-080',
    level: 'MUST',
    area: 'timestamps',
    subject: 'log',
    promise: 'find the first record at or after a timestamp, even when timestamps are out of order or equal',
    why: "Timestamps come from the clients' clocks. An index that assumes they are sorted skips records, and a replay misses them.",
    async run({ log }) {
      const times = [5, 3, 9, 9, 1, 20, 15, 20, 40, 2].map((ms) => BASE_TIMESTAMP + ms);
      for (const time of times) await log.append([batch({ timestamps: [time] })]);
      for (let ms = 0; ms <= 41; ms++) {
        const expected = times.findIndex((time) => time >= BASE_TIMESTAMP + ms);
        const found = await log.offsetForTimestamp(BASE_TIMESTAMP + ms);
        assert.equal(found, expected === -1 ? undefined : expected, `at or after ${ms}`);
      }
    },
  },
  {
    id: 'SHARD-081',
    level: 'MUST',
    area: 'timestamps',
    subject: 'engine',
    promise:
      'return the first batch for a timestamp before all records, and nothing for one after all records or in an empty segment',
    why: 'These are the two most common consumer lookups: from the beginning, and from now.',
    async run(trial) {
      const { capabilities } = trial.definition;
      if (capabilities.append) {
        const empty = await open(trial.engine, { id: 's-0', base: 5 });
        assert.equal(await empty.offsetForTimestamp(0), undefined);
      }
      const made = [
        batch({ base: 5, records: 3, timestamps: [BASE_TIMESTAMP, BASE_TIMESTAMP + 10, BASE_TIMESTAMP + 5] }),
        batch({ base: 8, timestamps: [BASE_TIMESTAMP + 7] }),
      ];
      await verifyWriterAndReader(
        trial,
        made,
        async (reader) => {
          assert.equal(await reader.offsetForTimestamp(-1), 5);
          assert.equal(await reader.offsetForTimestamp(BASE_TIMESTAMP + 10), 5);
          assert.equal(await reader.offsetForTimestamp(BASE_TIMESTAMP + 11), undefined);
        },
        { base: 5 },
      );
    },
  },
  {
    id: 'SHARD-082',
    level: 'MUST',
    area: 'timestamps',
    subject: 'engine',
    promise:
      'give the same timestamp lookups over many batches through the writer, a reader, a copy and after a restart, including for negative, very large and missing timestamps',
    why: 'Different code builds a sparse time index while writing, loads it for reading and rebuilds it after a crash. Records without a timestamp have -1, and archived data can predate 1970.',
    // hundreds of lookups, each of which may need many requests to a remote store
    timeoutMs: 120_000,
    run: checkTimestampLookups,
  },
];

/**
 * Edge cases in milliseconds since 1970: negative values, the limits of 31, 32 and 48 bits, and -1, which means no
 * timestamp.
 */
const EARLY_TIMESTAMPS = [-(2 ** 40), -86_400_000, -1, 0, 1, 2 ** 31, 2 ** 32 + 5];
const LATE_TIMESTAMPS = [2 ** 41, 2 ** 48 + 7, 2 ** 52];
const RECORDS_PER_BATCH = 3;

async function checkTimestampLookups(trial: EngineTrial): Promise<void> {
  const { random, definition, harness } = trial;
  const randomBelow = (limit: number): number => Math.floor(random.next() * limit);
  const usual = Array.from({ length: 500 }, (_, i) => (i % 50 === 7 ? -1 : BASE_TIMESTAMP + i * 10 + randomBelow(200)));
  const times = [...EARLY_TIMESTAMPS, ...usual, ...LATE_TIMESTAMPS, -1, BASE_TIMESTAMP];
  const made = times.map((time, i) => {
    // any record of the batch may have the latest timestamp
    const timestamps = Array.from({ length: RECORDS_PER_BATCH }, () => time - 1 - randomBelow(1000));
    timestamps[randomBelow(RECORDS_PER_BATCH)] = time;
    return batch({
      base: i * RECORDS_PER_BATCH,
      records: RECORDS_PER_BATCH,
      timestamps,
      valueBytes: 10 + randomBelow(500),
    });
  });
  const queries = [...EARLY_TIMESTAMPS, ...LATE_TIMESTAMPS].flatMap((time) => [time, time + 1]);
  queries.push(...Array.from({ length: 100 }, () => BASE_TIMESTAMP + randomBelow(5500)));
  const expected = queries.map((time) => {
    const found = times.findIndex((each) => each >= time);
    return `${time}: ${found === -1 ? undefined : found * RECORDS_PER_BATCH}`;
  });
  const verify = async (reader: SegmentReader): Promise<void> => {
    const found = await Promise.all(queries.map(async (time) => `${time}: ${await reader.offsetForTimestamp(time)}`));
    assert.deepEqual(found, expected);
  };
  await verifyWriterAndReader(trial, made, verify);

  const end = made.length * RECORDS_PER_BATCH;
  const { append } = definition.capabilities;
  const copy = { base: 0, end, epoch: 1, state: new Uint8Array(0), uid: 'copy' };
  if (append) await settled(trial.engine.ingest('copy', copy, chunks(...made)));
  if (append) await storeSegment(trial, made, { id: 'open' });
  if (durable(definition.capabilities, harness)) await harness.reopen({ crash: harness.canCrash });
  if (append) await settled(trial.engine.recover('open', { epoch: 2 }));
  for (const id of append ? ['s-1', 'copy', 'open'] : ['s-1']) {
    const opened = await settled(trial.engine.openReader(id));
    // other checks report data lost in a restart
    if ('error' in opened) continue;
    if (opened.value.offsets().committed === end) await verify(opened.value);
    await opened.value.close();
  }
}
