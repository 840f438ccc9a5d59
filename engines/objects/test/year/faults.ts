/** Store outages, crashes and failovers. At most one store and one node are down at a time. */
import { HEAVY_FAULTS, NO_FAULTS } from '../support/fault-profile.ts';
import { DAY, HOUR } from './skipping-clock.ts';
import { STEP_MS } from './workload.ts';

const MAX_DOWNTIME_MS = 2 * DAY;
const OUTAGE_EVERY_MS = 4 * DAY;
const MAX_OUTAGE_MS = 8 * HOUR;
const CRASH_EVERY_MS = 1.5 * DAY;
/** How long a crashed node stays down. The last is longer than the erasure deadline. */
const DOWNTIMES_MS = [0, 0, HOUR, 6 * HOUR, MAX_DOWNTIME_MS];
const FREEZE_SHARE = 1 / 3;
/** About as many as a node makes in one step. */
const MAX_CALLS_BEFORE_CRASH = 150;
/** Longer than the longest failure timeout. */
const FAILOVER_MS = 8000;

const OUTAGES = {
  refuses: { ...NO_FAULTS, slowDown: 1 },
  hangs: { ...NO_FAULTS, lost: 1 },
  'is flaky': { ...HEAVY_FAULTS, delayMs: 0, replyLost: 0.2 },
};

export class Faults {
  readonly counts = { outages: 0, crashes: 0, failovers: 0 };
  readonly #cluster;
  readonly #say: (what: string) => void;
  /** All outages so far, in monotonic ms. */
  readonly #outages: { readonly store; readonly from: number; until: number }[] = [];
  #crash: { readonly node; readonly downMs: number; startsAt?: number } | undefined;

  constructor(cluster, say: (what: string) => void) {
    this.#cluster = cluster;
    this.#say = say;
  }

  /** Whether all stores are up, and every shard has an owner that is not about to crash. */
  get isCalm(): boolean {
    const isCrashing = this.#crash !== undefined && this.#crash.startsAt === undefined;
    return !isCrashing && [...this.#cluster.stores.values()].every(({ weather }) => weather === NO_FAULTS);
  }

  /** For how long a store was down since this time. */
  outageMsSince(since: number): number {
    const now = this.#cluster.clock.monotonic();
    return this.#outages.reduce(
      (ms, { from, until }) => ms + Math.max(0, Math.min(until, now) - Math.max(from, since)),
      0,
    );
  }

  /** Starts and ends the faults of one step. `calmAt` is when all must be over. */
  async step(calmAt: number): Promise<void> {
    const { clock, random, stores, running } = this.#cluster;
    const now = clock.monotonic();
    const isTimeFor = (everyMs: number) => random.next() * everyMs < STEP_MS && now < calmAt;
    const pick = (items) => items[Math.floor(random.next() * items.length)];
    const outage = this.#outages.at(-1);
    if (outage !== undefined && outage.store.weather !== NO_FAULTS) {
      if (now >= outage.until) {
        this.#say('the store is back');
        outage.store.weather = NO_FAULTS;
        outage.until = now;
      }
    } else if (isTimeFor(OUTAGE_EVERY_MS)) {
      const [[name, store], [how, weather]] = [pick([...stores]), pick(Object.entries(OUTAGES))];
      this.#say(`${name} ${how}`);
      store.weather = weather;
      this.#outages.push({ store, from: now, until: Math.min(calmAt, now + random.next() * MAX_OUTAGE_MS) });
      this.counts.outages++;
    }
    if (this.#crash !== undefined) await this.#continueCrash(calmAt);
    else if (isTimeFor(CRASH_EVERY_MS)) {
      this.#crash = { node: pick(running), downMs: pick(DOWNTIMES_MS) };
      this.#crash.node.process.callsLeft = Math.floor(random.next() * MAX_CALLS_BEFORE_CRASH);
      // a frozen process comes back with its old state, as after a partition
      if (this.#crash.downMs > 0 && random.next() < FREEZE_SHARE) this.#crash.node.process.onLastCall = 'pause';
      else this.#crash.node.process.onLastCall = 'kill';
    }
  }

  async #continueCrash(calmAt: number): Promise<void> {
    const { clock } = this.#cluster;
    const crash = this.#crash;
    const { id, process } = crash.node;
    if (crash.startsAt === undefined) {
      if (process.isRunning) return;
      this.#say(`node ${id} has ${process.isDead ? 'crashed' : 'frozen'}, and stays down for ${crash.downMs / HOUR} h`);
      crash.startsAt = Math.min(calmAt, clock.monotonic() + crash.downMs);
      this.counts[crash.downMs > 0 ? 'failovers' : 'crashes']++;
      if (crash.downMs > 0) await clock.advance(FAILOVER_MS);
    }
    if (clock.monotonic() < crash.startsAt) return;
    this.#say(`node ${id} is back`);
    this.#crash = undefined;
    if (process.isDead) await this.#cluster.start(id);
    else process.resume();
    await clock.advance(FAILOVER_MS);
  }
}
