import { setTimeout as sleep } from 'node:timers/promises';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { DAY_MS, dayOf } from '../../../tables/src/days.ts';
import { eventBatch, FORMATS } from './events.ts';
import { BenchNode } from './node.ts';
import type { Sizes } from './workloads.ts';

const DAYS = 3 * 365;
const BATCH_RECORDS = 2000;
const POLL_MS = 100;
const TIMEOUT_SECONDS = 900;

/** From enabling the table of a filled topic until it has all rows, and until it has at most two files a day. */
export async function backfill({ records }: Sizes): Promise<void> {
  const random = new SeededRandom(1);
  console.log(`${records} records of ${DAYS} days, target at most 3 times as long at random as in order`);
  const scattered = await copy('at random', records, () => random.next());
  const ordered = await copy('in order', records, (offset) => offset / records);
  console.log(`  ${(scattered / ordered).toFixed(2)} times`);
}

/** `placeOf` gives a record's time, from 0 to 1. @returns seconds */
function copy(name: string, records: number, placeOf: (offset: number) => number): Promise<number> {
  const firstDay = dayOf(Date.now()) - DAYS;
  const timeOf = (offset: number): number => Math.floor((firstDay + placeOf(offset) * DAYS) * DAY_MS);
  return BenchNode.run(async (node) => {
    await node.createTopic('history', { retention: { ms: -1 } });
    for (let at = 0; at < records; at += BATCH_RECORDS) {
      const length = Math.min(BATCH_RECORDS, records - at);
      await node.produce(
        'history',
        eventBatch(FORMATS.raw, length, 0, (index) => timeOf(at + index)),
        length,
      );
    }
    const [since, mibBefore] = [performance.now(), node.peakMib];
    await node.enableTable('history', 1);
    const waitFor = async (goal: string, maxFiles: number): Promise<number> => {
      for (; ; await sleep(POLL_MS)) {
        const { rows, files } = await node.totalsOf('history');
        const seconds = (performance.now() - since) / 1000;
        if (seconds > TIMEOUT_SECONDS) throw new Error(`the table still has ${rows} rows in ${files} files`);
        if (rows !== records || files > maxFiles) continue;
        console.log(
          `  ${name}: ${goal} after ${seconds.toFixed(1)} s, ${files} files, peak memory up by ${node.peakMib - mibBefore} MiB`,
        );
        return seconds;
      }
    };
    await waitFor('copied', Number.POSITIVE_INFINITY);
    return await waitFor('merged', 2 * DAYS);
  });
}
