import { sleep } from '@robustmq/core/internal/runtime';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { describe, expect, it } from 'vitest';
import { cutOffNodes } from '../../src/cluster/health/cut-off.ts';
import { DiskWatch } from '../../src/cluster/health/disk-watch.ts';
import { FailureTimeout } from '../../src/cluster/health/failure-timeout.ts';

describe('Nodes that count as cut off', () => {
  const nodes = (...unreachable) =>
    unreachable.map((list, at) => ({ node: at + 1, unreachable: list, isBroker: true, isImpaired: false }));

  it.each([
    ['no link is broken', nodes([], [], []), []],
    ['one node reaches nobody', nodes([2, 3], [], []), [1]],
    ['nobody reaches one node', nodes([], [1], [1]), [1]],
    ['one link is broken', nodes([2], [1], []), [2]],
    ['two of five reach only each other', nodes([3, 4, 5], [3, 4, 5], [], [], []), [2, 1]],
    ['no majority reaches each other', nodes([2, 3], [1, 3], [1, 2]), []],
    ['there are two nodes', nodes([2], [1]), []],
    ['the unreachable node is dead', nodes([3], [3]), []],
  ])('when %s', (_name, given, expected) => {
    expect(cutOffNodes(given)).toEqual(expected);
  });

  it.each([
    ['reach no member', [1, 2, 3], [4, 5, 6, 7]],
    ['reach one member', [1, 2], [4, 5, 6, 7]],
    ['reach all members but one', [1], [1]],
  ])('when disposable brokers outnumber the members and %s', (_name, unreachable, expected) => {
    const all = nodes([], [], [], ...Array(4).fill(unreachable));
    expect(cutOffNodes(all.map((one) => ({ ...one, isDisposable: one.node > 3 })))).toEqual(expected);
  });

  it('include the end of a broken link that is already impaired or serves no clients', () => {
    const [first, ...rest] = nodes([2], [1], []);
    expect(cutOffNodes([{ ...first, isImpaired: true }, ...rest])).toEqual([1]);
    expect(cutOffNodes([{ ...first, isBroker: false }, ...rest])).toEqual([1]);
  });
});

describe('A disk', () => {
  it.each([
    ['is slow when it takes a hundred times as long as the others', { ms: 300, peers: [3, 3] }, true],
    ['is slow when it hangs, even if another disk also hangs', { ms: 1e6, peers: [3, 5000] }, true],
    ['is slow when it hangs and there is nothing to compare with', { ms: 1e6, peers: [] }, true],
    ['is not slow when the others are as slow', { ms: 300, peers: [200, 250] }, false],
    ['is not slow below 100 ms', { ms: 90, peers: [1, 1] }, false],
    ['is not slow when the delay is caused by a busy event loop', { ms: 300, peers: [1, 1], lateMs: 150 }, false],
  ])('%s', async (_name, { ms, peers, lateMs = 0 }, expected) => {
    const clock = new VirtualClock();
    const watch = new DiskWatch(clock, () => sleep({ clock }, ms));
    for (let tick = 0; tick < 8; tick++) {
      watch.tick(lateMs);
      await clock.advance(500);
    }
    expect(watch.isSlow(peers)).toBe(expected);
  });
});

it('the failure timeout grows with late heartbeats up to three times the setting, and shrinks after a minute', async () => {
  const clock = new VirtualClock();
  const timeout = new FailureTimeout(2000, clock, () => false);
  const afterGap = async (ms) => {
    await clock.advance(ms);
    timeout.beat();
    return timeout.ms;
  };
  const timeouts = [await afterGap(0), await afterGap(500), await afterGap(1500), await afterGap(9000)];
  expect(timeouts).toEqual([2000, 2000, 3000, 6000]);
  for (let beat = 0; beat < 119; beat++) expect(await afterGap(500)).toBe(6000);
  expect(await afterGap(500)).toBe(2000);
});
