import { expect, test } from 'vitest';
import { GroupHistory } from './group-history.ts';

const P0 = 'orders/0';

/**
 * The history of a group with two members. One received offsets 0 to 10 and committed them. The other continued from
 * there, and its commit was never answered.
 */
function historyWithTwoMembers(): GroupHistory {
  const history = new GroupHistory('g');
  history.delivered(P0, 0, 10);
  history.committed(P0, 10);
  history.fetchedOffset(P0, 10, history.minPosition(P0));
  history.delivered(P0, 10, 20);
  return history;
}

function anomalies(history: GroupHistory): string[] {
  return history.violations.map(({ anomaly }) => anomaly);
}

test('a group may resume at its last acknowledged commit, or at an unanswered one', () => {
  for (const offset of [10, 20]) {
    const history = historyWithTwoMembers();
    history.fetchedOffset(P0, offset, history.minPosition(P0));
    history.delivered(P0, offset, 30);
    history.expectAll(new Map([[P0, 30]]));
    expect(anomalies(history)).toEqual([]);
  }
});

test('a commit acknowledged while the position is being fetched is no violation', () => {
  const history = historyWithTwoMembers();
  const least = history.minPosition(P0);
  history.committed(P0, 20);
  history.fetchedOffset(P0, 10, least);
  expect(anomalies(history)).toEqual([]);
});

test('rewound: an acknowledged or observed commit is lost', () => {
  for (const offset of [9, 0, -1]) {
    const history = historyWithTwoMembers();
    history.fetchedOffset(P0, offset, history.minPosition(P0));
    expect(anomalies(history)).toEqual(['rewound']);
  }
  const history = historyWithTwoMembers();
  history.fetchedOffset(P0, 20, history.minPosition(P0));
  history.fetchedOffset(P0, 10, history.minPosition(P0));
  expect(anomalies(history)).toEqual(['rewound']);
});

test('skipped: a commit or delivery is beyond what any member received', () => {
  const committed = historyWithTwoMembers();
  committed.fetchedOffset(P0, 21, committed.minPosition(P0));
  expect(anomalies(committed)).toEqual(['skipped']);
  const delivered = historyWithTwoMembers();
  delivered.delivered(P0, 21, 30);
  expect(anomalies(delivered)).toEqual(['skipped']);
});

test('undelivered: the group never received the last records, or a whole shard', () => {
  const history = historyWithTwoMembers();
  history.expectAll(
    new Map([
      [P0, 21],
      ['orders/1', 1],
    ]),
  );
  expect(anomalies(history)).toEqual(['undelivered', 'undelivered']);
});
