/**
 * An operator who makes every mistake on every kind of topic, and undoes most of them in place. The ledger then expects
 * the records again, so that all later checks apply to them.
 */
import { isDeepStrictEqual } from 'node:util';
import { KEEP_MS, retained } from './checks.ts';
import type { Entry } from './ledger.ts';
import { DAY, HOUR, MINUTE } from './skipping-clock.ts';
import { FOR_UNDO, retentionOf } from './workload.ts';

const MISTAKES = ['deletion', 're-creation', 'trim', 'lower retention'];
/** The undo follows within this time. The longest leaves room for an outage and the weekly checks. */
const DELAYS_MS = { seconds: 10_000, hours: 12 * HOUR, days: KEEP_MS - 12 * HOUR };
/** Each mistake has each of these ends in turn. */
const ENDS = ['seconds', 'hours', 'days', 'days', 'never'];
/** The share of the undos that must cover a second mistake too. */
const SECOND_SHARE = 1 / 3;
const MAX_PAUSE_MS = 2 * DAY;
const MIN_RECORDS = 12;
const LOW_RETENTIONS_MS = [HOUR, 6 * HOUR, DAY];
/** From this length on, a run must have undone each mistake, and have had each case on each kind of topic. */
const WEEKS_FOR = { eachMistake: 6, eachCase: 52 };

export class Undo {
  readonly counts = { undos: 0, undosInFaults: 0, undoneRecords: 0, neverUndone: 0 };
  /** By mistake and outcome, the topics in which it has removed records. */
  readonly #seen = new Map<string, Set<string>>();
  readonly #world;
  /** One for each topic. Each `next` runs one step of it. */
  readonly #operators;

  constructor(world: { cluster; backup; faults; workload; checks; say }) {
    this.#world = world;
    this.#operators = FOR_UNDO.map((plan) => this.#operate(plan));
  }

  async step(): Promise<void> {
    for (const operator of this.#operators) await operator.next();
  }

  /** Reports what a run of this length should have tried, and has not. */
  checkCoverage(weeks: number): void {
    const lacks = (what: string) => this.#world.checks.violation('coverage', what, 'it never removed a record');
    for (const mistake of MISTAKES) {
      if (weeks >= WEEKS_FOR.eachMistake && !this.#seen.has(`${mistake}, undone`)) lacks(`${mistake}, undone`);
      if (weeks < WEEKS_FOR.eachCase) continue;
      for (const { name } of FOR_UNDO.filter((plan) => mistakesOn(plan).includes(mistake)))
        for (const what of [`${mistake}, undone`, `${mistake}, never undone`])
          if (!this.#seen.get(what)?.has(name)) lacks(`${what}, in ${name}`);
    }
  }

  async *#operate(plan) {
    const { workload, cluster } = this.#world;
    await workload.create(plan);
    for (;;) {
      const cases = mistakesOn(plan).flatMap((mistake) => ENDS.map((end) => ({ mistake, end, rank: this.#upTo(1) })));
      for (const { mistake, end } of cases.sort((a, b) => a.rank - b.rank)) {
        const topic = workload.topics.get(plan.name);
        yield* this.#until(this.#now + this.#upTo(MAX_PAUSE_MS));
        while (topic.shards.flatMap(retained).length < MIN_RECORDS || !cluster.shard(plan.name, 0)) yield;
        yield* end === 'never' ? this.#neverUndo(topic, mistake) : this.#undoLater(topic, mistake, end);
      }
    }
  }

  async *#undoLater(topic, mistake: string, end: string) {
    const { cluster, workload, faults } = this.#world;
    const { settings } = topic;
    const [startedAt, delayMs] = [this.#now, this.#upTo(DELAYS_MS[end])];
    for (const shard of topic.shards) shard.undoable = [...shard.live];
    const made = [await this.#make(topic, mistake)];
    if (this.#upTo(1) < SECOND_SHARE) {
      yield* this.#wait(topic, startedAt + this.#upTo(delayMs));
      made.push(await this.#make(topic, workload.pick(mistakesOn({ overrides: topic.settings }))));
    }
    yield* this.#wait(topic, startedAt + delayMs);
    // a trim that takes effect after the undo would be a new mistake
    while (made.some(({ isPending }) => isPending())) yield;
    const removed = new Set(topic.shards.flatMap(({ undoable }) => undoable.filter(isDeleted)));
    await this.#undo(topic, made);
    workload.expectUndone(topic, settings, startedAt);
    yield* this.#wait(topic, this.#now);
    while (!faults.isCalm) yield;
    // an engine that was opened during an outage needs a few timers to notice its end, and a skip fires only one
    await cluster.clock.advance(faults.outageMsSince(this.#now - 6 * HOUR) > 0 ? MINUTE : 1000);
    const promised = await this.#check(topic, made.map(({ mistake }) => mistake).join(' and '));
    const back = promised.filter((entry) => removed.has(entry)).length;
    this.counts.undos++;
    this.counts.undoneRecords += back;
    const hasNewer = promised.some(({ sentAt }) => sentAt > made[0].at);
    if (back > 0 && made.length === 1 && (hasNewer || mistake === 'deletion')) this.#see(`${mistake}, undone`, topic);
  }

  /** The hourly check of the erasure sees to it that the records go. */
  async *#neverUndo(topic, mistake: string) {
    const { workload, faults } = this.#world;
    const entries = topic.shards.flatMap(({ live }) => live);
    const { at } = await this.#make(topic, mistake);
    // by now, the lowest retention has removed something
    yield* this.#until(at + 2 * DAY);
    const removed = entries.filter((entry) => isDeleted(entry) && entry.deletedAt - entry.sentAt < KEEP_MS);
    const removedAt = Math.min(this.#now, ...removed.map(({ deletedAt }) => deletedAt));
    while (this.#now - faults.outageMsSince(removedAt + KEEP_MS) <= removedAt + KEEP_MS + DAY) yield;
    this.counts.neverUndone++;
    if (removed.length > 0) this.#see(`${mistake}, never undone`, topic);
    if (mistake === 'lower retention') await workload.alter(topic, { retention: { ms: null }, ...topic.overrides });
    if (mistake === 're-creation') await workload.delete(topic, { erase: true });
    if (!workload.topics.has(topic.name)) await workload.create(topic.plan);
  }

  async #make(topic, mistake: string) {
    const { cluster, workload, say } = this.#world;
    const made = { mistake, at: this.#now, isCertain: true, isPending: () => false };
    // all that can still happen to a deleted topic is that a client creates it again
    if (!workload.topics.has(topic.name)) {
      say(`a client creates ${topic.name} again`);
      await workload.continue(topic);
      return { ...made, mistake: 're-creation' };
    }
    say(`mistake in ${topic.name}: ${mistake}`);
    for (const shard of topic.shards) workload.append(shard);
    if (mistake === 'lower retention') {
      const ms = workload.pick(LOW_RETENTIONS_MS);
      await workload.alter(topic, { cleanup: 'delete', retention: { ms } });
    } else if (mistake === 'trim') {
      const shard = workload.pick(topic.shards.filter((one) => retained(one).length > 1)) ?? topic.shards[0];
      const [before, owner] = [workload.pick(retained(shard).slice(1))?.offset, cluster.shard(topic.name, shard.index)];
      made.isCertain = false;
      if (before === undefined || owner === undefined) return made;
      shard.trimmedTo = Math.max(shard.trimmedTo, before);
      made.isPending = () => owner.process.isRunning;
      const trimmed = owner.shard.trim(before).then(() => Object.assign(made, { isCertain: true }));
      void trimmed.catch(() => {}).then(() => Object.assign(made, { isPending: () => false }));
    } else {
      await workload.delete(topic);
      if (mistake === 're-creation') await workload.continue(topic);
    }
    return made;
  }

  async #undo({ name }, made): Promise<void> {
    const { cluster, backup, faults, workload, checks, say } = this.#world;
    const { isCalm } = faults;
    try {
      const { isUndo } = await cluster.clock.run(backup.restores(workload.adminNode).start({ topic: name }));
      say(`${name} is undone`);
      if (!isUndo) checks.violation('undo', 'is a copy', name);
      if (!isCalm) this.counts.undosInFaults++;
    } catch (error) {
      say(`${name} is not undone: ${error.message}`);
      // a trim that was not acknowledged may have had no effect
      if (made.some(({ isCertain }) => isCertain)) checks.violation('undo', 'fails', `${name}: ${error.stack}`);
    }
  }

  /** @returns the records that the topic must have */
  async #check(topic, mistakes: string): Promise<Entry[]> {
    const { cluster, checks } = this.#world;
    const { name, id, settings, shards } = topic;
    const fail = (kind: string, detail: string) => checks.violation('undo', kind, `${detail}, after a ${mistakes}`);
    for (const { storage } of cluster.running) {
      const found = storage.topic(name);
      if (found?.id !== id) fail('other topic', name);
      else if (!isDeepStrictEqual(found.settings, settings))
        fail('settings', `${name}: ${JSON.stringify(found.settings)}`);
    }
    const isCompacted = settings.cleanup === 'compact';
    const promised = [];
    for (const shard of shards) {
      const acknowledged = retained(shard);
      const found = (await checks.read(cluster, shard, 'undo')) ?? new Map();
      const expected = acknowledged.filter(({ sentAt }) => this.#now - sentAt < retentionOf(settings));
      const missing = expected.find((entry) => !found.has(entry));
      if (missing) fail('missing', `${shard.name} at ${missing.offset}`);
      const offsets = [...found.values()];
      const gap = offsets.find((offset, at) => (isCompacted ? offset >= shard.sent : offset !== offsets[0] + at));
      if (gap !== undefined) fail('gap', `${shard.name} before ${gap}`);
      promised.push(...expected);
      shard.awaitsUndo = false;
    }
    return promised;
  }

  /** Producers write meanwhile. A few seconds pass within the step. */
  async *#wait(topic, until: number) {
    const { cluster, workload } = this.#world;
    if (workload.topics.has(topic.name)) for (const shard of topic.shards) workload.append(shard);
    if (until - this.#now <= DELAYS_MS.seconds) await cluster.clock.advance(until - this.#now);
    else yield* this.#until(until);
  }

  async *#until(time: number) {
    while (this.#now < time) yield;
  }

  #see(what: string, { name }): void {
    this.#seen.set(what, (this.#seen.get(what) ?? new Set()).add(name));
  }

  #upTo(limit: number): number {
    return this.#world.cluster.random.next() * limit;
  }

  get #now(): number {
    return this.#world.cluster.clock.monotonic();
  }
}

/** DeleteRecords refuses a compacted topic. */
function mistakesOn({ overrides }): string[] {
  return MISTAKES.filter((mistake) => mistake !== 'trim' || overrides.cleanup !== 'compact');
}

function isDeleted({ deletedAt }: Entry): boolean {
  return deletedAt !== undefined;
}
