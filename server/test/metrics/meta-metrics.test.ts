import { VirtualClock } from '@robustmq/core/internal/testing';
import { expect, test } from 'vitest';
import { addMetaMetrics } from '../../src/features/cluster/metrics.ts';
import { PrometheusMetrics } from '../../src/metrics/prometheus.ts';

const members = [true, true, true, false].map((isVoter, at) => ({ id: at + 1, isVoter }));
const STATUS = { leader: 2, term: 7, lagEntries: 4, votersUp: 2, members };

function scraper(member) {
  const clock = new VirtualClock();
  const metrics = new PrometheusMetrics(clock);
  addMetaMetrics(metrics, { member: () => member, clock });
  const scrape = async () => (await metrics.text()).split('\n').filter((line) => line.startsWith('robust_meta_'));
  return { clock, scrape };
}

test('a member exports the leader, the term, its lag and the voters', async () => {
  expect(await scraper({ status: async () => STATUS }).scrape()).toEqual([
    'robust_meta_leader 2',
    'robust_meta_term 7',
    'robust_meta_lag_entries 4',
    'robust_meta_voters 3',
    'robust_meta_voters_up 2',
  ]);
});

test('a standalone node has no series', async () => {
  expect(await scraper(undefined).scrape()).toEqual([]);
});

test('a hanging member does not block the scrape, and reports no leader', async () => {
  const answers = [Promise.resolve(STATUS), new Promise(() => {})];
  const { clock, scrape } = scraper({ status: () => answers.shift() });
  await scrape();
  const scraped = scrape();
  await clock.advance(1000);
  expect(await scraped).toEqual(expect.arrayContaining(['robust_meta_leader 0', 'robust_meta_voters_up 0']));
  expect(await scrape()).toContain('robust_meta_voters 3');
});
