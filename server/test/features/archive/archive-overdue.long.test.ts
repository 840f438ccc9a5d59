import { expect, onTestFinished, test } from 'vitest';
import { describeStatus } from '../../../src/features/archive/cli/archive-status.ts';
import { HOUR_MS, PASSWORD, startPlantedNode } from '../../support/planted-node.ts';

test('a topic that exceeds archive.within is reported, but named only to those who may describe it', async () => {
  const node = await startPlantedNode();
  onTestFinished(() => node.stop());
  const textAs = async (user, path) =>
    (await fetch(node.url + path, { headers: { authorization: `Basic ${btoa(`${user}:${PASSWORD}`)}` } })).text();
  const settings = { archive: { to: 'warm', within: '1m' } };
  await node.api('topics', { name: 'idle', settings });
  await node.plant('payroll', settings, () => [{ ageMs: HOUR_MS, bytes: 100, offsets: 1 }]);

  await expect
    .poll(async () => describeStatus(await node.api('archive'), false))
    .toMatch(/^payroll +1m +the last .* \(overdue\)\nidle +1m +nothing$/m);
  expect(await textAs('admin', 'readyz')).toMatch(/ARCHIVE_OVERDUE.*payroll/);
  const metrics = await textAs('admin', 'metrics');
  expect(metrics).toMatch(/^robust_archive_unlisted_age_seconds\{instance="warm"\} 3\d{3}/m);
  expect(metrics).toMatch(/^robust_archive_overdue_seconds\{instance="warm"\} 3\d{3}/m);
  expect(metrics).toMatch(/^robust_archive_overdue_seconds\{instance="cold"\} 0$/m);

  await node.addUser('ann', 'describe cluster');
  expect((await node.requestAs('ann', 'archive')).unlisted).toEqual([]);
  expect((await node.api('archive?check=true')).check.topics).toHaveLength(2);
  expect((await node.requestAs('ann', 'archive?check=true')).check.topics).toEqual([]);
  expect(await textAs('ann', 'readyz')).toMatch(/ARCHIVE_OVERDUE.*\(hidden\)/);
});
