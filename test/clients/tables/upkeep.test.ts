import { readdir } from 'node:fs/promises';
import { expect, onTestFinished, test } from 'vitest';
import { until } from '../../support/wait.ts';
import { READING_FILTERS, registerReadings } from './readings.ts';
import { midnight } from './rows.ts';
import { Site } from './site.ts';

const COMMITS = 18;

test('readers get the same rows after files of two schema versions were merged and the old files deleted', async () => {
  const site = await Site.start({ sets: ['tables.graceMs=1s'] });
  onTestFinished(() => site.close());
  let write = await registerReadings(site, 'merged', 'AVRO', 1);
  await site.createTopic('merged', { shards: 2, valueSchema: 'merged-value' });
  for (let commit = 1; commit <= COMMITS; commit++) {
    if (commit === COMMITS / 2) write = await registerReadings(site, 'merged', 'AVRO', 2);
    const records = [0, 1].map((shard) => ({ ...write(commit), shard, timestamp: midnight(1 + shard) + commit }));
    await site.produce('merged', records);
    await site.untilTable('merged', ({ rows }) => rows === 2 * commit);
  }
  await site.untilTable('merged', ({ snapshots }) => snapshots === 1);
  const { files, location = '' } = await site.describe('merged');
  // each commit added two
  expect(files).toBeLessThan(COMMITS);
  await until('the replaced files to be deleted', async () => {
    const names = await readdir(location, { recursive: true });
    return names.filter((name) => name.endsWith('.parquet')).length === files || names.join();
  });
  await site.expectSameAsLog('merged', 2 * COMMITS, [
    ...READING_FILTERS,
    [['offset', '=', 7]],
    [['timestamp', '>=', new Date(midnight(1) + 5)]],
  ]);
});
