import { expect, test } from 'vitest';
import { addTableMetrics } from '../../../src/features/tables/metrics.ts';
import { PrometheusMetrics } from '../../../src/metrics/prometheus.ts';

test('1,000 tables export 2,505 series, in which a late table has its own and the others add up', async () => {
  const table = { store: 'lake', rows: 2, files: 1, lag: 0, behindMs: 500 };
  const tables = Array.from({ length: 999 }, (_, at) => ({ ...table, topic: `t${at}`, bytes: at + 1 }));
  tables.push({ ...table, topic: 'late', bytes: 0, behindMs: 90_000 });
  const metrics = new PrometheusMetrics();
  addTableMetrics(metrics, () => tables);
  const series = (await metrics.text()).match(/^robust_table_.*/gm);
  expect(series).toHaveLength(2505);
  expect(series).toContain('robust_table_behind_seconds{topic="late",store="lake"} 90');
  expect(series).toContain('robust_table_behind_seconds{topic="",store=""} 0.5');
  expect(series).toContain('robust_table_rows{topic="",store=""} 1000');
  tables.length = 0;
  expect(await metrics.text()).not.toMatch(/^robust_table_/m);
});
