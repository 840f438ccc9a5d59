/**
 * One process's right to change a store outside its data directory (docs/decisions/100-store-generations.md). It needs
 * only two small values in the store that can be read and overwritten:
 *
 *     generation   advanced by the owner at its start and stop, after changes, and in answer to a claim
 *     claim        written by a process that cannot tell whether the last owner is still running
 */

import { outOfDateError, unfinishedError, unreadableError } from '../../../src/guard/lease/refusals.ts';
import type { FollowedRows } from '../../../src/meta/followed-rows.ts';
import { Condition } from '../../../src/runtime/async/condition.ts';
import { Loop } from '../../../src/runtime/async/loop.ts';
import { RecentCheck } from '../../../src/runtime/async/recent-check.ts';
import { settlesWithin } from '../../../src/runtime/async/timeout.ts';
import { isStorageError, StorageError } from '../../../src/runtime/errors.ts';
import type { Clock, Logger, Random } from '../../../src/runtime/world.ts';
import {
  advanced,
  type Generation,
  type Holder,
  isReleased,
  knows,
  type LeaseRow,
  NEW_LEASE,
  parseGeneration,
  withHolder,
  withWaitingAdmitted,
} from './generation.ts';

export interface LeasedStore {
  /** The same on all nodes and in all copies of them. */
  readonly id: string;
  readonly where: string;
  /** These lengthen the intervals, for a store with a request budget. */
  readonly minPollMs?: number;
  readonly minAdvanceMs?: number;
  /** Returns no bytes for a value that exists but cannot be read. */
  get(name: 'generation' | 'claim'): Promise<Uint8Array | undefined>;
  put(name: 'generation' | 'claim', value: Buffer): Promise<unknown>;
  /** Called once if the store turns out to belong to another process. */
  lost?(error: StorageError): void;
}

export interface LeaseOptions extends Omit<Holder, 'state'> {
  readonly host: string;
  /** Wall time in ms. A store whose generation is older may be taken over. */
  readonly takeOverBefore?: number | undefined;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

/** `emptied`: the store has lost the lease's values, and perhaps its data. */
export type StoreEvent = 'emptied' | 'recovered';

export interface LeaseHost {
  readonly rows: FollowedRows<LeaseRow>;
  /** The row as Meta has it now. `rows` may lag. */
  read(): Promise<LeaseRow | undefined>;
  /** Whether the node will still update Meta from the stores that it takes over. */
  willResume(): boolean;
  /** The first refusal by any of the node's stores. */
  refusal(): StorageError | undefined;
  refused(error: StorageError): void;
  noticed(event: StoreEvent): void;
  closed(): void;
}

const POLL_MS = 10_000;
/** In poll intervals. A claim outlasts every check that the owner made before it. */
const CHECK_VALID = 1.5;
const CLAIM_WAIT = 2.5;
const MAX_CLOCK_SKEW_MS = 60_000;
const RELEASE_TIMEOUT_MS = 2000;

export class StoreLease {
  readonly #store: LeasedStore;
  readonly #options: LeaseOptions;
  readonly #host: LeaseHost;
  readonly #pollMs: number;
  readonly #loop: Loop;
  readonly #checked: RecentCheck;
  readonly #changed = new Condition();
  #acquiring: Promise<void> | undefined;
  #isHeld = false;
  #ended: StorageError | undefined;
  #answeredClaim: string | undefined;
  #hasChanges = false;
  /** The monotonic start of the first poll since the last successful one. */
  #unansweredSince: number | undefined;
  /** Undefined until the store has a generation from this process. */
  #advancedAt: number | undefined;

  constructor(store: LeasedStore, options: LeaseOptions, host: LeaseHost) {
    this.#store = store;
    this.#options = options;
    this.#host = host;
    this.#checked = new RecentCheck(options.clock);
    this.#pollMs = Math.ceil(Math.max(POLL_MS, store.minPollMs ?? 0));
    // those who need the store report its failures
    const round = async (): Promise<void> => {
      const hadFailed = this.#unansweredSince !== undefined;
      this.#unansweredSince ??= options.clock.monotonic();
      try {
        await this.#poll();
        if (hadFailed || this.isFailing) host.noticed('recovered');
        this.#unansweredSince = undefined;
      } catch (err) {
        options.logger.debug({ err }, "a store's generation was not checked");
      }
    };
    this.#loop = new Loop({ ...options, name: 'store-lease', intervalMs: this.#pollMs, round });
  }

  /** Makes no request once it has succeeded. @throws INSTANCE_CHANGED, and the errors of the store and of Meta */
  async acquire(): Promise<void> {
    this.#throwIfEnded();
    this.#loop.start();
    this.#acquiring ??= this.#acquire().catch((error: unknown) => {
      this.#acquiring = undefined;
      throw error;
    });
    await this.#acquiring;
  }

  /** Whether the polls of a store that once worked fail or hang. */
  get isFailing(): boolean {
    return this.#isHeld && this.#options.clock.monotonic() - (this.#unansweredSince ?? Infinity) > POLL_MS;
  }

  /** False once this Meta has used the store after the time in the setting. */
  get mayTakeOver(): boolean {
    return (this.#row.at ?? 0) < (this.#options.takeOverBefore ?? 0) || this.#row.takenBy !== undefined;
  }

  /** Waits until another caller's {@link acquire} has succeeded. @throws INSTANCE_CHANGED */
  async acquired(): Promise<void> {
    await this.#changed.until(() => this.#isHeld || this.#ended !== undefined);
    this.#throwIfEnded();
  }

  /** Call it before anything is deleted or overwritten. @throws as {@link acquire} */
  async confirm(): Promise<void> {
    await this.acquire();
    // a store without a generation from this process may look released, so a copy could take it without a claim
    if (this.#advancedAt === undefined) await this.#check();
    else await this.#checked.within(CHECK_VALID * this.#pollMs, () => this.#check());
    this.noteChange();
  }

  /** Copies of Meta from before this call become out of date at the next poll. */
  noteChange(): void {
    this.#hasChanges = true;
  }

  /**
   * What to keep for a previous owner that lost the store within this time, because an operator may give it back. After
   * a takeover that is all of its data. After an unanswered claim on the same host, which is usually a power cut, it is
   * only the data that this Meta does not know.
   */
  sparedWithin(ms: number): 'all' | 'unknown' | undefined {
    const isRecent = (at = Number.NEGATIVE_INFINITY): boolean => Math.abs(this.#options.clock.wall() - at) < ms;
    if (isRecent(this.#row.takenAt)) return 'all';
    return isRecent(this.#row.seizedAt) ? 'unknown' : undefined;
  }

  rowChanged(): void {
    this.#changed.notifyAll();
    if (this.#isHeld && this.#hasWaiters) this.#loop.run();
  }

  /** Call it after the last change. Never rejects: without the release, the next start is as after a crash. */
  async close(): Promise<void> {
    const wasHeld = this.#isHeld;
    this.#end(new StorageError('CLOSED', 'the store is closed'));
    this.#host.closed();
    if (!wasHeld) return;
    const released = this.#loop.stop().then(async () => this.#advance(await this.#ownGeneration(), 'stopped'));
    await settlesWithin(this.#options.clock, RELEASE_TIMEOUT_MS, released).catch(() => {});
  }

  get #row(): LeaseRow {
    return this.#host.rows.get(this.#store.id) ?? NEW_LEASE;
  }

  get #name(): string {
    return `node ${this.#options.node} on ${this.#options.host}`;
  }

  get #hasWaiters(): boolean {
    return this.#row.holders.some(({ state }) => state === 'waiting');
  }

  async #acquire(): Promise<void> {
    const { node, place, takeOverBefore, clock, random, logger } = this.#options;
    const text = await this.#get('generation');
    let found = parseGeneration(text);
    const isUnreadable = text !== undefined && found === undefined;
    const row = (await this.#host.read()) ?? NEW_LEASE;
    const foreign = found && !knows(row, found) ? found : undefined;
    // a time in the future would let any copy take the store during a restart of its owner
    const isPast = (takeOverBefore ?? 0) <= Math.max(clock.wall(), foreign?.at ?? 0) + MAX_CLOCK_SKEW_MS;
    if (foreign && !(isPast && foreign.at < (takeOverBefore ?? 0))) this.#refuse(foreign);
    if (row.takenBy !== undefined && takeOverBefore === undefined)
      this.#lose(unfinishedError(this.#store.where, clock));
    // without a generation, Meta may be a backup from an earlier clean stop
    const isCurrent = found !== undefined || (row.number === 0 && !isUnreadable);
    const isNamed = found?.places?.includes(place);
    const isBack = this.#isAdmitted(row) && isNamed !== false;
    const isFree = foreign ? foreign.isReleased : (isCurrent && isReleased(row)) || isBack;
    const isAbandoned = !isFree && (await this.#claim(found, foreign));
    // an idle store cannot tell that this node is a copy, but another one could
    const refusal = this.#host.refusal();
    if (isAbandoned && refusal) this.#lose(refusal);
    const isUnproven = isAbandoned && isUnreadable;
    if (isUnproven && !this.mayTakeOver) this.#lose(unreadableError(this.#store.where, clock));
    // a store may deny access to a value that does not exist
    const claim = (await this.#get('claim')) || (await this.#put('claim', random.uuid()));
    found = await this.#ownGeneration(foreign);
    this.#throwIfEnded();
    // a backup may have the current generation of an idle store
    const mayBeCopy = found && ((isPast && this.mayTakeOver) || (isAbandoned && found.by !== this.#name));
    await this.#advance(found, 'running', (before) => {
      // the owner may have crashed before its generation told of its last changes
      const isAsked = isAbandoned && isPast && (before.at ?? 0) < (takeOverBefore ?? 0) && before.takenBy === undefined;
      const isTaken = isUnproven || (found !== undefined && (isAsked || !knows(before, found)));
      const holders = before.holders.filter(({ state }) => state === 'waiting' || !(isAbandoned || isTaken));
      const takeovers = Math.max(before.takeovers ?? 0, found?.takeovers ?? 0) + 1;
      return {
        ...before,
        holders,
        ...((isTaken || isAbandoned) && { seizedAt: clock.wall() }),
        ...((isTaken || mayBeCopy) && { takenAt: clock.wall() }),
        ...(isTaken && this.#host.willResume() && { takenBy: node, takeovers }),
      };
    }).catch((error: unknown) => {
      // only deletions make room for a generation, and the polls keep trying
      if (!(isStorageError(error, 'DISK_FULL') && isBack && isNamed && !foreign)) throw error;
    });
    this.#throwIfEnded();
    if (foreign) logger.warn({ store: this.#store.where, from: foreign.by }, 'this node has taken over the store');
    this.#answeredClaim = claim;
    this.#isHeld = true;
    // the next poll notices a copy that has started at the same moment
    this.noteChange();
    this.rowChanged();
  }

  /** Whether the last process in this place held the lease, or a running node has vouched for this one. */
  #isAdmitted({ holders }: LeaseRow): boolean {
    return holders.some(({ place, state }) => place === this.#options.place && state !== 'waiting');
  }

  /** Asks its own cluster through Meta, and any other owner through the store. @returns true if none answers */
  async #claim(found: Generation | undefined, foreign: Generation | undefined): Promise<boolean> {
    const { node, place, clock, random, logger } = this.#options;
    await this.#change((row) => withHolder(row, { node, place, state: 'waiting' }));
    await this.#put('claim', random.uuid());
    const waitMs = CLAIM_WAIT * Math.max(this.#pollMs, found?.pollMs ?? 0);
    logger.info({ store: this.#store.where, waitMs }, "checking whether the store's last owner is still running");
    const admitted = this.#changed.until(
      () => this.#isAdmitted(this.#row) || this.#isHeld || this.#ended !== undefined,
    );
    for (const until = clock.monotonic() + waitMs; clock.monotonic() < until; await this.#ownGeneration(foreign))
      if (await settlesWithin(clock, waitMs / 10, admitted)) return false;
    return true;
  }

  async #poll(): Promise<void> {
    if (!this.#isHeld) return await this.acquire();
    const sinceMs = this.#options.clock.monotonic() - (this.#advancedAt ?? Number.NEGATIVE_INFINITY);
    const isDue = this.#hasChanges && sinceMs >= (this.#store.minAdvanceMs ?? 0);
    if (!isDue && !this.#hasWaiters && (await this.#get('claim')) === this.#answeredClaim) return;
    const found = await this.#check();
    if (isDue && this.#hasChanges) await this.#advance(found, 'running');
    else if (this.#hasWaiters) await this.#change(withWaitingAdmitted);
  }

  async #check(): Promise<Generation | undefined> {
    const succeeded = this.#checked.begin();
    let claim = await this.#get('claim');
    const found = await this.#ownGeneration();
    this.#throwIfEnded();
    // a lifecycle rule has taken it offline, and will do so with each generation that is not renewed
    if (claim === '') claim = await this.#put('claim', this.#options.random.uuid());
    if (claim !== this.#answeredClaim) await this.#advance(found, 'running');
    if (claim === undefined && this.#answeredClaim !== undefined) this.#host.noticed('emptied');
    this.#answeredClaim = claim;
    succeeded();
    return found;
  }

  /** @throws INSTANCE_CHANGED unless Meta knows the store's generation, or it is the one that is being taken over */
  async #ownGeneration(foreign?: Generation): Promise<Generation | undefined> {
    const found = parseGeneration(await this.#get('generation'));
    if (found === undefined || found.token === foreign?.token || knows(this.#row, found)) return found;
    return knows((await this.#host.read()) ?? NEW_LEASE, found) ? found : this.#refuse(found);
  }

  async #advance(
    found: Generation | undefined,
    state: Holder['state'],
    edit = (row: LeaseRow): LeaseRow => row,
  ): Promise<void> {
    const { node, place, clock, random } = this.#options;
    const [token, at] = [random.uuid(), Math.floor(clock.wall())];
    this.#hasChanges = false;
    try {
      const row = await this.#change((before) =>
        withHolder(withWaitingAdmitted(advanced({ ...edit(before), at }, found, token)), { node, place, state }),
      );
      const generation: Generation = {
        number: row.number,
        token,
        at,
        by: this.#name,
        pollMs: this.#pollMs,
        isReleased: isReleased(row),
        takeovers: row.takeovers,
        places: row.holders.map((holder) => holder.place),
      };
      await this.#put('generation', JSON.stringify(generation));
    } catch (error) {
      this.noteChange();
      throw error;
    }
    this.#advancedAt = clock.monotonic();
  }

  async #change(change: (row: LeaseRow) => LeaseRow): Promise<LeaseRow> {
    return (await this.#host.rows.change(this.#store.id, (row = NEW_LEASE) => change(row))) ?? NEW_LEASE;
  }

  async #get(name: 'generation' | 'claim'): Promise<string | undefined> {
    const value = await this.#store.get(name);
    return value && Buffer.from(value).toString();
  }

  async #put(name: 'generation' | 'claim', text: string): Promise<string> {
    await this.#store.put(name, Buffer.from(text));
    return text;
  }

  #refuse(found: Generation): never {
    this.#lose(outOfDateError(this.#store.where, found, this.#options.clock));
  }

  #lose(error: StorageError): never {
    if (this.#ended === undefined) this.#store.lost?.(error);
    this.#host.refused(error);
    this.#end(error);
    throw error;
  }

  #end(error: StorageError): void {
    this.#ended ??= error;
    this.#isHeld = false;
    void this.#loop.stop();
    this.#changed.notifyAll();
  }

  #throwIfEnded(): void {
    if (this.#ended !== undefined) throw this.#ended;
  }
}
