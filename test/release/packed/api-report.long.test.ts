import { expect, test } from 'vitest';
import { reports, writtenReports } from '../../../tools/api-report.ts';

test('the public types of every package match docs/api', () => {
  const advice =
    'run node tools/api-report.ts --write and review the git diff; docs/reference/versioning.md says which changes are allowed';
  expect(Object.fromEntries(reports()), advice).toEqual(Object.fromEntries(writtenReports()));
}, 60_000);
