import { expect, test } from 'vitest';
import { withProgress } from '../../src/cli/progress.ts';
import { describeStatus } from '../../src/features/archive/cli/archive-status.ts';
import { command, withNode } from '../support/node-fixture.ts';

test.each([
  [false, '1000\n11000\n'],
  [true, '\r\x1b[K1000\r\x1b[K2000\r\x1b[K11000\r\x1b[K'],
])('progress is shown after a second, and on a terminal (%s) in a single line', async (isTerminal, expected) => {
  let now = 0;
  const printed = [];
  const run = async (report) => {
    for (now of [500, 1000, 1100, 2000, 11_000]) report(`${now}`);
  };
  await withProgress({ isTerminal, error: (text) => printed.push(text) }, run, { monotonic: () => now });
  expect(printed.join('')).toBe(expected);
});

test.each([
  [{ isTerminal: true }, 0.25, '\r\x1b[K[#####---------------]  25% copying'],
  [{ isTerminal: true, columns: 0 }, 1.5, '\r\x1b[K[####################] 100% copying'],
  [{ isTerminal: true, columns: 33 }, -1, '\r\x1b[K[--------------------]   0% copy'],
  [{ isTerminal: true }, Number.NaN, '\r\x1b[Kcopying'],
  [{ isTerminal: false, columns: 3 }, 0.25, 'copying\n'],
])('only a terminal gets a bar, on a line that fits it: %o, %d', async (terminal, fraction, expected) => {
  let now = 0;
  const printed = [];
  const run = async (report) => {
    now = 1000;
    report('copying', fraction);
  };
  await withProgress({ ...terminal, error: (text) => printed.push(text) }, run, { monotonic: () => now });
  expect(printed[0]).toBe(expected);
});

test('the status of a thousand shards shows a total, plus the failing and most lagging shards', () => {
  const none = { segments: 0, bytes: 0 };
  const shards = Array.from({ length: 1000 }, (_, shard) => ({
    topic: 't',
    shard,
    to: 'cold',
    lagMs: 0,
    waiting: { segments: 2, bytes: shard },
    archived: none,
    copies: none,
    ...(shard === 5 && { failed: { code: 'IO_ERROR', message: 'no', retryInMs: 1 } }),
  }));
  const text = (isAll) => describeStatus({ shards, shardsNotOpen: 0, manifests: [] }, isAll);
  expect(text(false)).toMatch(/^TOPIC.*\nt +5 .*IO_ERROR.*\nt +999 .*\n(t .*\n){18}\(total\) +1000 +2000 /);
  expect(text(true).match(/^t /gm)).toHaveLength(1000);
});

test('topic alter --wait returns when the segments have moved', () =>
  withNode({ sets: ['defaults.engine=memory', 'storage.maintenanceIntervalMs=2000'] }, async (node) => {
    await command(['pub', 't', 'x'], { node });
    expect(await command(['topic', 'alter', 't', '--engine', 'local', '--wait'], { node })).toMatchObject({ code: 0 });
    expect((await command(['topic', 'describe', 't'], { node })).out).toMatch(/SEALED +local/);
  }));
