import { PerformanceObserver } from 'node:perf_hooks';
import { setImmediate as turnOver } from 'node:timers/promises';

/** The longest turn of an event loop, in ms. */
export interface LongestTurn {
  /** The longest turn in CPU time, which other processes on the machine do not affect. */
  readonly all: number;
  /** The same, without the time V8 spent on garbage collection. */
  readonly work: number;
}

interface Span {
  readonly from: number;
  readonly to: number;
}

interface Turn extends Span {
  readonly cpuMs: number;
}

/** Shorter turns are not recorded. */
const MIN_TURN_MS = 1;

/** Tracks the longest turns of this process's event loop since the last `take`. */
export function longestTurns(): { take(): Promise<LongestTurn>; stop(): void } {
  let turns: Turn[] = [];
  let collections: Span[] = [];
  let running = true;
  let before = process.threadCpuUsage();
  let from = performance.now();
  const recordCollections = (entries: readonly PerformanceEntry[]): void => {
    for (const { startTime, duration } of entries) collections.push({ from: startTime, to: startTime + duration });
  };
  const observer = new PerformanceObserver((list) => recordCollections(list.getEntries()));
  observer.observe({ entryTypes: ['gc'] });
  const turn = (): void => {
    const { user, system } = process.threadCpuUsage(before);
    const to = performance.now();
    const processor = (user + system) / 1000;
    if (processor > MIN_TURN_MS) turns.push({ from, to, cpuMs: processor });
    before = process.threadCpuUsage();
    from = to;
    if (running) setImmediate(turn);
  };
  turn();
  return {
    async take() {
      // the observer is notified of a collection one turn later
      await turnOver();
      await turnOver();
      recordCollections(observer.takeRecords());
      const longest = { all: 0, work: 0 };
      let next = 0;
      for (const one of turns) {
        while ((collections[next]?.to ?? one.to) < one.from) next++;
        let collecting = 0;
        for (let at = next; (collections[at]?.from ?? one.to) < one.to; at++)
          collecting += (collections[at]?.to ?? 0) - (collections[at]?.from ?? 0);
        longest.all = Math.max(longest.all, one.cpuMs);
        // V8 reports collections in wall-clock time. If other processes ran in between, either estimate can be off, but
        // not both
        longest.work = Math.max(longest.work, Math.min(one.cpuMs, one.to - one.from - collecting));
      }
      turns = [];
      collections = [];
      return longest;
    },
    stop() {
      running = false;
      observer.disconnect();
    },
  };
}
