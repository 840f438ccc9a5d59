import type { Clock } from '@robustmq/core';
import { ClusterClock } from '@robustmq/core/internal/cluster';

const MONTH_MS = 30 * 86_400_000;

export interface MemberClock {
  readonly clock: Clock;
  /** Sets this machine's clock a month ahead. Nothing may expire. */
  jumpAlone(): void;
  /** Sets the clocks of the other machines a month ahead too, which shows that the test would notice an expiry. */
  othersFollow(): void;
}

/** The clock that one of three members gives to its storage, engines, brokers and tables. */
export function memberClock(time: Clock): MemberClock {
  let aheadMs = 0;
  let agoMs = 0;
  const clock = new ClusterClock({
    wall: () => time.wall() + aheadMs - agoMs,
    monotonic: () => time.monotonic() - agoMs,
    timer: (ms, run) => time.timer(ms, run),
  });
  clock.setNodes(
    { id: 1 },
    [1, 2, 3].map((id) => ({ id, isUp: true, isDraining: false })),
  );
  const hearOthers = (othersAheadMs: number): void => {
    // a clock counts only once its heartbeats have arrived at the usual interval
    const offset = time.wall() - time.monotonic() + othersAheadMs;
    for (agoMs of [1000, 500, 0]) for (const id of [2, 3]) clock.recordTime(id, { at: offset + clock.monotonic() });
  };
  hearOthers(0);
  return {
    clock,
    jumpAlone: () => {
      aheadMs = MONTH_MS;
      hearOthers(0);
    },
    othersFollow: () => hearOthers(MONTH_MS),
  };
}
