/** One process's right to change a store outside its data directory (docs/decisions/100-store-generations.md). */
import type { FollowedRows } from '../../meta/followed-rows.ts';
import { Condition } from '../../runtime/async/condition.ts';
import { Loop } from '../../runtime/async/loop.ts';
import { RecentCheck } from '../../runtime/async/recent-check.ts';
import { settlesWithin } from '../../runtime/async/timeout.ts';
import { isStorageError, StorageError } from '../../runtime/errors.ts';
import type { Clock, Logger, Random } from '../../runtime/world.ts';
import {
  advanced,
  type Generation,
  type Holder,
  isReleased,
  type LeaseRow,
  NEW_LEASE,
  newestOf,
  type StoredGenerations,
  unknownTo,
  withHolder,
  withWaitingAdmitted,
} from './generation.ts';
import { type LeasedStore, LeaseValues } from './lease-values.ts';
import { outOfDateError, unfinishedError, unreadableError } from './refusals.ts';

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

interface AdvanceOptions {
  readonly edit?: (row: LeaseRow) => LeaseRow;
  /** The number of the claim that the generation ends. */
  readonly claim?: number | undefined;
  readonly cleared?: number;
}

const POLL_MS = 10_000;
/** In poll intervals. A claim outlasts every check that the owner made before it. */
const CHECK_VALID = 1.5;
const CLAIM_WAIT = 2.5;
const MAX_CLOCK_SKEW_MS = 60_000;
const RELEASE_TIMEOUT_MS = 2000;
/** A store that refuses the plain generation this often accepts no overwrites. */
const PLAIN_ATTEMPTS = 3;

export class StoreLease {
  /** Why the last write failed. */
  writeError: Error | undefined;
  readonly #store: LeasedStore;
  readonly #values: LeaseValues;
  readonly #options: LeaseOptions;
  readonly #host: LeaseHost;
  readonly #pollMs: number;
  readonly #loop: Loop;
  readonly #checked: RecentCheck;
  readonly #changed = new Condition();
  #acquiring: Promise<void> | undefined;
  #isHeld = false;
  #ended: StorageError | undefined;
  /** The plain claim as it was at the last check. */
  #answeredClaim: string | undefined;
  /** The number of the claim that the store's generation named then. */
  #namedClaim = Infinity;
  /** The plain generation is written at each start and stop, and when the plain claim has changed. */
  #plainAttempts = PLAIN_ATTEMPTS;
  #hasChanges = false;
  /** The monotonic start of the first poll since the last successful one. */
  #unansweredSince: number | undefined;
  /** Undefined until the store has a generation from this process. */
  #advancedAt: number | undefined;

  constructor(store: LeasedStore, options: LeaseOptions, host: LeaseHost) {
    this.#store = store;
    this.#values = new LeaseValues(store);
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
    const released = this.#loop.stop().then(async () => {
      this.#plainAttempts = 1;
      await this.#advance(await this.#ownGenerations(), 'stopped');
    });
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
    let stored = await this.#values.generations(this.#row.numbered?.slot);
    const { isUnreadable } = stored;
    const row = (await this.#host.read()) ?? NEW_LEASE;
    const taken = unknownTo(row, stored);
    const [foreign] = taken;
    // a time in the future would let any copy take the store during a restart of its owner
    const isPast = (takeOverBefore ?? 0) <= Math.max(clock.wall(), foreign?.at ?? 0) + MAX_CLOCK_SKEW_MS;
    if (foreign && !(isPast && foreign.at < (takeOverBefore ?? 0))) this.#refuse(foreign);
    if (row.takenBy !== undefined && takeOverBefore === undefined)
      this.#lose(unfinishedError(this.#store.where, clock));
    const found = foreign ?? newestOf(stored.plain, stored.numbered);
    // without a generation, Meta may be a backup from an earlier clean stop
    const isCurrent = !isUnreadable && (row.numbered ? stored.numbered !== undefined : !!found || row.number === 0);
    const isNamed = found?.places?.includes(place);
    const isBack = this.#isAdmitted(row) && isNamed !== false;
    const isFree = foreign ? foreign.isReleased : (isCurrent && isReleased(row)) || isBack;
    const claim = (stored.numbered ?? row.numbered)?.claim ?? 0;
    const isAbandoned = !isFree && (await this.#claim(claim, found, taken));
    // an idle store cannot tell that this node is a copy, but another one could
    const refusal = this.#host.refusal();
    if (isAbandoned && refusal) this.#lose(refusal);
    const isUnproven = isAbandoned && isUnreadable;
    if (isUnproven && !this.mayTakeOver) this.#lose(unreadableError(this.#store.where, clock));
    // its absence later shows that the store was emptied
    this.#answeredClaim = (await this.#values.plainClaim()) || (await this.#renewPlainClaim(random.uuid()));
    if (!isFree) stored = await this.#ownGenerations(taken, true);
    this.#throwIfEnded();
    // a backup may have the current generation of an idle store
    const mayBeCopy = found && ((isPast && this.mayTakeOver) || (isAbandoned && found.by !== this.#name));
    const edit = (before: LeaseRow): LeaseRow => {
      // the owner may have crashed before its generation told of its last changes
      const isAsked = isAbandoned && isPast && (before.at ?? 0) < (takeOverBefore ?? 0) && before.takenBy === undefined;
      const isTaken = isUnproven || (found !== undefined && (isAsked || unknownTo(before, stored).length > 0));
      const holders = before.holders.filter(({ state }) => state === 'waiting' || !(isAbandoned || isTaken));
      const takeovers = Math.max(before.takeovers ?? 0, found?.takeovers ?? 0) + 1;
      const backupAt = before.takenBy === undefined ? before.at : before.backupAt;
      return {
        ...before,
        holders,
        ...((isTaken || isAbandoned) && { seizedAt: clock.wall() }),
        ...((isTaken || mayBeCopy) && { takenAt: clock.wall() }),
        ...(isTaken && this.#host.willResume() && { takenBy: node, takeovers, backupAt }),
      };
    };
    // an unanswered claim stays in the store, so that an owner that was only cut off finds it
    await this.#advance(stored, 'running', { edit, claim: isAbandoned ? claim : undefined }).catch((error: unknown) => {
      // only deletions make room for a generation, and the polls keep trying
      if (!(isStorageError(error, 'DISK_FULL') && isBack && isNamed && !foreign)) throw error;
    });
    this.#throwIfEnded();
    if (foreign) logger.warn({ store: this.#store.where, from: foreign.by }, 'this node has taken over the store');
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
  async #claim(number: number, found: Generation | undefined, taken: readonly Generation[]): Promise<boolean> {
    const { node, place, clock, random, logger } = this.#options;
    await this.#change((row) => withHolder(row, { node, place, state: 'waiting' }));
    await this.#writing(this.#values.putClaim(number, random.uuid()));
    const waitMs = CLAIM_WAIT * Math.max(this.#pollMs, found?.pollMs ?? 0);
    logger.info({ store: this.#store.where, waitMs }, "checking whether the store's last owner is still running");
    const admitted = this.#changed.until(
      () => this.#isAdmitted(this.#row) || this.#isHeld || this.#ended !== undefined,
    );
    for (const until = clock.monotonic() + waitMs; clock.monotonic() < until; await this.#ownGenerations(taken))
      if (await settlesWithin(clock, waitMs / 10, admitted)) return false;
    return true;
  }

  async #poll(): Promise<void> {
    if (!this.#isHeld) return await this.acquire();
    const isDue = (): boolean =>
      (this.#hasChanges || this.#plainAttempts > 0) &&
      this.#options.clock.monotonic() - (this.#advancedAt ?? -Infinity) >= (this.#store.minAdvanceMs ?? 0);
    const stored = await this.#check(!isDue() && !this.#hasWaiters);
    if (stored === undefined) return;
    if (isDue()) await this.#advance(stored, 'running', { cleared: await this.#values.removeGenerations(stored) });
    else if (this.#hasWaiters) await this.#change(withWaitingAdmitted);
  }

  /** @param isIdle ends the check early, without a result, unless a claim needs an answer */
  async #check(isIdle = false): Promise<StoredGenerations | undefined> {
    const succeeded = this.#checked.begin();
    const number = this.#row.numbered?.claim ?? 0;
    let [plain, isClaimed] = await Promise.all([this.#values.plainClaim(), this.#values.hasClaim(number)]);
    // a node that has ended a claim in Meta may have died before the store named the next one
    if (isIdle && !isClaimed && plain === this.#answeredClaim && this.#namedClaim >= number) return undefined;
    const claim = isClaimed ? number : undefined;
    let stored = await this.#ownGenerations([], isClaimed);
    this.#throwIfEnded();
    const isPlainClaimed = plain !== this.#answeredClaim;
    // a lifecycle rule has taken it offline, and will do so with each generation that is not renewed
    if (isPlainClaimed && plain === '') plain = (await this.#renewPlainClaim(this.#options.random.uuid())) ?? '';
    if (isPlainClaimed) this.#plainAttempts = PLAIN_ATTEMPTS;
    if (isPlainClaimed || isClaimed || (stored.numbered?.claim ?? Infinity) < (this.#row.numbered?.claim ?? 0)) {
      await this.#advance(stored, 'running', { claim });
      // the claimant may have taken the store while this process was paused
      stored = await this.#ownGenerations([], true);
      if (isClaimed) await this.#values.removeClaim(number);
    }
    if (plain === undefined && isPlainClaimed) this.#host.noticed('emptied');
    this.#answeredClaim = plain;
    this.#namedClaim = stored.numbered?.claim ?? Infinity;
    succeeded();
    return stored;
  }

  async #renewPlainClaim(token: string): Promise<string | undefined> {
    return (await this.#values.putPlain('claim', token)) ? token : undefined;
  }

  /** @throws INSTANCE_CHANGED unless Meta knows the store's generations, or they are being taken over */
  async #ownGenerations(taken: readonly Generation[] = [], isThorough = false): Promise<StoredGenerations> {
    const stored = await this.#values.generations(this.#row.numbered?.slot, isThorough);
    const foreignTo = (row = NEW_LEASE): Generation | undefined =>
      unknownTo(row, stored).find((found) => !taken.some(({ token }) => token === found.token));
    const foreign = foreignTo(this.#row) && foreignTo(await this.#host.read());
    return foreign === undefined ? stored : this.#refuse(foreign);
  }

  async #advance(stored: StoredGenerations, state: Holder['state'], options: AdvanceOptions = {}): Promise<void> {
    const { node, place, clock, random } = this.#options;
    const { edit = (row) => row, claim, cleared = stored.cleared } = options;
    const [token, at] = [random.uuid(), Math.floor(clock.wall())];
    this.#hasChanges = false;
    try {
      const isMissing = stored.plain === undefined || stored.numbered === undefined;
      const isPlain = this.#plainAttempts > 0 || isMissing;
      const row = await this.#change((before) => {
        const next = advanced({ ...edit(before), at }, stored, { token, isPlain, claim });
        return withHolder(withWaitingAdmitted(next), { node, place, state });
      });
      const generation = {
        number: row.number,
        token,
        at,
        by: this.#name,
        pollMs: this.#pollMs,
        isReleased: isReleased(row),
        takeovers: row.takeovers,
        places: row.holders.map((holder) => holder.place),
        slot: row.numbered?.slot ?? 0,
        cleared,
        claim: row.numbered?.claim ?? 0,
      } satisfies Generation;
      if (!(await this.#writing(this.#values.putGeneration(generation))))
        return await this.#advance(await this.#ownGenerations(), state);
      this.#namedClaim = generation.claim;
      const isDone = !isPlain || (await this.#values.putPlain('generation', JSON.stringify(generation)));
      this.#plainAttempts = isDone ? 0 : this.#plainAttempts - 1;
    } catch (error) {
      this.noteChange();
      throw error;
    }
    this.#advancedAt = clock.monotonic();
  }

  async #writing<T>(write: Promise<T>): Promise<T> {
    try {
      const result = await write;
      this.writeError = undefined;
      return result;
    } catch (error) {
      if (this.writeError === undefined && this.#ended === undefined)
        this.#options.logger.warn({ store: this.#store.where, err: error }, "the store's lease cannot be written");
      if (error instanceof Error) this.writeError = error;
      throw error;
    }
  }

  async #change(change: (row: LeaseRow) => LeaseRow): Promise<LeaseRow> {
    return (await this.#host.rows.change(this.#store.id, (row = NEW_LEASE) => change(row))) ?? NEW_LEASE;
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
