/**
 * One member of the cluster's Meta: the loop that drives the Raft core. Everything between `ready` and `advance` runs
 * synchronously, so votes and acknowledgements are durable before they are sent. The rows are updated asynchronously,
 * and the log retains what they do not have yet.
 */

import { type Meta, type MetaEntry, StorageError, type Timer } from '@robustmq/core';
import {
  Core,
  CoreFailed,
  type LogView,
  type Message,
  type Ready,
  readFrame,
  type Snapshot,
  type Status,
} from '@robustmq/raft-core';
import { BackupCheck } from './backup-check.ts';
import { ByteReader, ByteWriter } from './bytes.ts';
import { Configuration } from './configuration.ts';
import { sendCopy } from './copy.ts';
import { isDamageOf } from './damaged-rows.ts';
import { DiskWatch } from './disk-watch.ts';
import { encodeEntry } from './entries.ts';
import { contradicts, forkedLog } from './forked-log.ts';
import { installCopy } from './install-copy.ts';
import { clusterExists } from './join.ts';
import { LeaderDuties } from './leader-duties.ts';
import { framesOf, type MemberLog, reconcileLog } from './member-log.ts';
import type { MemberOptions } from './member-options.ts';
import { MemberRows } from './member-rows.ts';
import type { MemberStatus } from './member-status.ts';
import { OfferedCopies } from './offered-copies.ts';
import { explainOlderLog } from './older-log.ts';
import type { Progress } from './peer-progress.ts';
import { type LogEnd, PeerReports, type Report } from './peer-reports.ts';
import { noLeaderError, Proposals } from './proposals.ts';
import { decodeMessage, isVoteRequest, MESSAGE_TYPES } from './raft-message.ts';
import { Reads } from './reads.ts';
import { Replica } from './replica.ts';
import { tryPropose } from './unless-dropped.ts';

/** The interval between ticks during an election. */
const TICK_MS = 100;
/** While there is a leader, ticks are this many times as long. Each one makes the leader send heartbeats. */
const STEADY_TICK_FACTOR = 2.5;
/**
 * Election timeout: a follower campaigns after between one and two times this many ticks without hearing from the
 * leader.
 */
const ELECTION_TICKS = 5;
/** Maximum bytes of committed entries applied in one batch. */
const APPLY_BYTES: number = 4 * 1024 * 1024;
/**
 * Ticks before a failed candidate retries, plus random jitter of up to as many, so that split votes do not repeat
 * forever.
 */
const RETRY_TICKS = 3;
const REPORT_MS = 1000;

export class Member {
  readonly #options: MemberOptions;
  readonly #core: Core;
  readonly #log: MemberLog;
  #replica: Replica;
  readonly #proposals: Proposals;
  readonly #reads: Reads;
  readonly #rows = new MemberRows();
  readonly #config: Configuration;
  readonly #duties: LeaderDuties;
  readonly #backup: BackupCheck;
  #status: Status;
  #leaderSeenAt: number;
  #committed: number;
  #applying: Promise<void> | undefined;
  #restoring: Promise<void> | undefined;
  readonly #copies: OfferedCopies;
  /** Members to which a message could not be sent. */
  readonly #unreachable = new Set<number>();
  readonly #reports: PeerReports;
  readonly #disk: DiskWatch;
  #resigned: (() => void) | undefined;
  /** Ticks until this candidate tries again. */
  #retryIn = 0;
  /** Members whose connection has ended since the last tick. */
  readonly #disconnected = new Set<number>();
  /** The connection to the leader has ended, and the leader has sent nothing since. */
  #isLeaderSuspect = false;
  #tick: Timer;
  #isScheduled = false;
  #isClosed = false;
  /** A `Ready` was only partly processed, so this object must do nothing more. */
  #hasFailed = false;

  private constructor(options: MemberOptions, replica: Replica) {
    const { id, session, log, clock, random, logger } = options;
    const { index, members } = replica.place;
    this.#options = options;
    this.#log = log;
    this.#replica = replica;
    this.#proposals = new Proposals(session, { clock, hasBegun: [...replica.sessions()].includes(session) });
    this.#reads = new Reads(`${session}/${random.uuid()}`, clock, index);
    this.#copies = new OfferedCopies(clock);
    this.#reports = new PeerReports((to) => options.peers.report(to), clock);
    this.#disk = new DiskWatch(clock);
    this.#backup = new BackupCheck(options, {
      reports: this.#reports,
      tickMs: this.#tickMs,
      report: () => this.report(),
      logEnd: () => this.#logEnd,
      run: (action) => this.#run(action),
      step: (message) => this.#core.step(message),
    });
    this.#config = new Configuration(options, members);
    this.#committed = index;
    this.#config.noteChanges(framesOf(log, index + 1, log.last() + 1));
    const view: LogView = {
      first: () => log.first(),
      last: () => log.last(),
      term: (at) => log.term(at),
      entries: (from, to, maxBytes) => log.entries(from, to, maxBytes),
      snapshot: () => this.#copies.offer(this.#replica, this.#config.lastChange),
    };
    this.#core = new Core(view, {
      clock,
      random,
      log: (level, line) => logger[level === 'info' ? 'debug' : level]({}, `raft: ${line}`),
    });
    this.#core.start({ id, applied: index, members, hardState: log.hardState, electionTicks: ELECTION_TICKS });
    this.#duties = new LeaderDuties(options, {
      core: this.#core,
      config: this.#config,
      rows: this.#rows,
      reports: this.#reports,
      disk: this.#disk,
      status: () => this.#status,
      isUp: (other) => this.#isUp(other),
      resign: (to) => this.resign(to),
      endRemovedSessions: () => this.#endSessions((_, node) => this.isRemoved(node)),
    });
    this.#status = this.#core.status();
    this.#leaderSeenAt = clock.monotonic();
    this.#tick = clock.timer(this.#tickMs, () => this.#onTick());
  }

  /** @throws the errors of `Replica.open`; CORRUPT if the log lacks entries that the rows include */
  static async open(options: MemberOptions): Promise<Member> {
    const { directory, log } = options;
    let member: Member | undefined;
    const replica = await Replica.open(directory.path, {
      written: () => {
        if (member !== undefined) member.#onRowsWritten();
      },
      failed: (error) => {
        if (member !== undefined) member.#fail(error);
      },
      clock: options.clock,
    });
    try {
      reconcileLog(log, replica.place, directory.path);
      member = new Member(options, replica);
      await member.#rows.read(replica);
      if (member.#backup.quarantine !== undefined) member.#backup.announceCopy(member.#config);
      // no other member can become leader
      if (member.#config.isSoleVoter && member.#backup.quarantine === undefined) member.#core.campaign();
      member.#wake();
      return member;
    } catch (error) {
      await replica.close();
      throw error;
    }
  }

  /** The current revision of this member's rows. */
  get revision(): number {
    return this.#replica.revision;
  }

  get history(): MemberRows['history'] {
    return this.#rows.history;
  }

  get clusterId(): string | undefined {
    return this.#rows.clusterId;
  }

  get hasLeader(): boolean {
    return this.#status.leader !== 0;
  }

  /** Whether this member's database has stopped storing committed entries. */
  get isStalled(): boolean {
    return this.#disk.isStalled;
  }

  /** The leader has stopped answering this member, so proposals may be lost although its heartbeats still arrive. */
  get isLeaderUnreachable(): boolean {
    const { leader } = this.#status;
    return this.#reports.latest.has(leader) && !this.#isUp(leader);
  }

  /**
   * The members that this one is waiting for after being restored from a backup. `undefined` if this member is trusted.
   */
  get waitingFor(): readonly number[] | undefined {
    return this.#backup.quarantine?.waitingFor(this.report());
  }

  // ---- the client

  /**
   * Commits the mutations in order, in one entry.
   * @param bytes output of `encodeMutations`, numbered in `session`, which defaults to this member's
   */
  commit(numbers: readonly number[], bytes: Uint8Array, session?: string): ReturnType<Proposals['add']> {
    if (this.#isClosed) return Promise.reject(closed());
    this.#wake();
    return this.#proposals.add(numbers, bytes, session);
  }

  hasSession(session: string): boolean {
    return [...this.#replica.sessions()].includes(session);
  }

  /**
   * Begins a session for a non-member node. The entry is not resent automatically, because a late duplicate would
   * revive an ended session.
   * @returns whether the session has begun; if not, call again
   */
  beginSession(session: string): boolean {
    const hasBegun = this.hasSession(session);
    if (hasBegun) this.#endEarlierSessions(session);
    else if (this.#leader !== '') this.#run(() => this.#propose([encodeEntry({ type: 'session-begun', session })]));
    return hasBegun;
  }

  async get(key: string): Promise<MetaEntry | undefined> {
    return (await this.getMany([key]))[0];
  }

  /** The rows that exist. */
  async getMany(keys: readonly string[]): Promise<MetaEntry[]> {
    await this.#waitUntilCaughtUp();
    const found = await Promise.all(keys.map((key) => this.#replica.get(key))).catch((error) =>
      this.#readFailed(error),
    );
    return found.filter((entry) => entry !== undefined);
  }

  async list(options: Parameters<Meta['list']>[0]): ReturnType<Meta['list']> {
    await this.#waitUntilCaughtUp();
    return this.#replica.list(options).catch((error: unknown) => this.#readFailed(error));
  }

  #readFailed(error: unknown): never {
    if (isDamageOf(this.#options.directory, error)) this.#fail(error);
    throw error;
  }

  // ---- the other members

  /** Handles a message from another member. It is dropped if this member cannot process it now. */
  take(from: number, kind: 'raft' | 'propose', bytes: Uint8Array): void {
    if (from === this.#status.leader) this.#isLeaderSuspect = false;
    if (kind === 'raft') this.#run(() => this.#step(from, bytes));
    else if (this.#status.role === 'leader') this.#run(() => this.#propose(readParts(bytes)));
  }

  /**
   * Receives one part of a copy of the rows. Resolves when it is on disk or, for the last part, when the copy is
   * installed.
   */
  async receiveCopy(from: number, part: Uint8Array): Promise<void> {
    const { directory } = this.#options;
    if (this.#isInactive) throw closed();
    const message = await directory.take(from, part);
    if (message === undefined) return;
    this.#run(() => {
      this.#step(from, message);
      this.#processReady();
    });
    const restoring = this.#restoring as Promise<void> | undefined; // `#processReady` may have set it
    if (restoring === undefined) await directory.drop();
    else await restoring;
  }

  /** Sends the rows to a member whose own are damaged. Resolves when it has them all. */
  async sendRows(to: number): Promise<void> {
    if (this.#isInactive) throw closed();
    await sendCopy(await this.#replica.nextCopy(), new Uint8Array(), (part) => this.#options.peers.copy(to, part));
  }

  /** Call it with what another member remembers of this one, before passing on any of its messages. */
  checkProgress(from: number, seen: Progress): void {
    // a sole voter has already elected itself, so its log can no longer be compared
    if (!this.#isInactive && !this.#config.isSoleVoter) this.#backup.checkProgress(from, seen);
  }

  report(): Report {
    return {
      term: this.#status.term,
      commit: this.#committed,
      members: this.#config.members,
      isLeader: this.#status.role === 'leader',
      logEnd: this.#logEnd,
      isCopy: this.#backup.quarantine !== undefined,
      syncMs: this.#disk.syncMs,
      isStalled: this.#disk.isStalled,
      session: this.#options.session,
    };
  }

  /** Called when the connection to another member has closed. */
  peerDisconnected(id: number): void {
    this.#disconnected.add(id);
    this.#reports.lost(id);
    if (id !== this.#status.leader || this.#isLeaderSuspect || this.#isClosed) return;
    this.#isLeaderSuspect = true;
    // a random delay, because all followers notice at the same moment and would split the vote
    this.#scheduleTick(this.#options.random.next() * this.#tickMs);
  }

  /** Where another member is reached. */
  addressOf(id: number): string | undefined {
    return this.#rows.get(id)?.address;
  }

  get replacedRows(): { readonly address: string; readonly disk: string }[] {
    return [...this.#rows.all.values()].filter(({ isReplaced }) => isReplaced);
  }

  sessionOf(id: number): string | undefined {
    return this.#reports.sessionOf(id);
  }

  /** Called when a member of another running cluster has dialed this one as its peer. */
  expectedBy(stranger: number): void {
    this.#rejectsUnknownSender(stranger);
  }

  diskOf(id: number): string | undefined {
    return this.#rows.get(id)?.disk;
  }

  /**
   * Whether the member is marked as removed and has also left Raft's configuration. Until then it may even be the
   * leader.
   */
  isRemoved(id: number): boolean {
    const { voters, learners } = this.#config.members;
    return this.#rows.isRemoved(id) && !voters.includes(id) && !learners.includes(id);
  }

  status(): MemberStatus {
    const { progress, ...status } = this.#status;
    const { voters, learners } = this.#config.members;
    const commit = Math.max(status.commit, ...voters.map((id) => this.#reports.fresh(id)?.commit ?? 0));
    return {
      id: this.#options.id,
      ...status,
      votersUp: voters.filter((id) => this.#isUp(id)).length,
      lagEntries: Math.max(0, commit - this.#replica.index),
      silentMs: this.#options.clock.monotonic() - this.#leaderSeenAt,
      members: [...voters, ...learners]
        .sort((a, b) => a - b)
        .map((id) => {
          const known = progress.find((one) => one.id === id);
          const lag = known && { lag: Math.max(0, status.commit - known.match), isActive: known.isActive };
          return { id, address: this.addressOf(id), isVoter: voters.includes(id), ...lag };
        }),
    };
  }

  /**
   * Transfers leadership from the current leader to another voter.
   * @throws INVALID_ARGUMENT if `to` is not a voter, META_UNAVAILABLE if there is no leader
   */
  async transfer(to?: number): Promise<void> {
    const { voters } = this.#config.members;
    if (to !== undefined && !voters.includes(to))
      throw new StorageError('INVALID_ARGUMENT', `node ${to} is not a metadata voter`, {
        hint: `The voters are: ${voters.toSorted((a, b) => a - b).join(', ')}`,
      });
    const { role, leader } = this.#status;
    if (role === 'leader') return this.resign(to);
    if (leader === 0) throw noLeaderError(false);
    await this.#options.peers.transfer(leader, to);
  }

  /**
   * Transfers leadership to `to`, or to the most up-to-date voter. Does nothing unless this member is the leader.
   * Resolves when it has stepped down, or after a short timeout.
   */
  async resign(to?: number): Promise<void> {
    const others = this.#status.progress.filter(
      ({ id, isActive }) => id !== this.#options.id && isActive && this.#config.members.voters.includes(id),
    );
    const [best] = others.sort((a, b) => b.match - a.match);
    const target = to ?? best?.id;
    if (this.#isClosed || this.#status.role !== 'leader' || target === undefined) return;
    await new Promise<void>((resolve) => {
      const timer = this.#options.clock.timer(10 * this.#tickMs, resolve);
      this.#resigned = () => {
        timer.cancel();
        resolve();
      };
      this.#run(() => this.#core.transfer(target));
    });
    this.#resigned = undefined;
  }

  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#tick.cancel();
    this.#proposals.close(closed());
    this.#reads.close(closed());
    await this.#applying;
    await this.#restoring?.catch(() => {}); // already reported to `failed`
    await this.#copies.close();
    await this.#replica.close();
    this.#log.close();
  }

  // ---- the loop

  get #tickMs(): number {
    return this.#options.tickMs ?? TICK_MS;
  }

  #scheduleTick(delayMs: number): void {
    this.#tick.cancel();
    this.#tick = this.#options.clock.timer(delayMs, () => this.#onTick());
  }

  #onTick(): void {
    const isSteady = this.#status.leader !== 0 && !this.#isLeaderSuspect && this.#backup.quarantine === undefined;
    this.#scheduleTick(isSteady ? STEADY_TICK_FACTOR * this.#tickMs : this.#tickMs);
    this.#run(() => {
      // If the leader disconnected, skip the election timeout. If it is alive, its next heartbeat undoes this, and
      // pre-vote keeps it as leader
      const ticks = this.#disconnected.has(this.#status.leader) ? ELECTION_TICKS : 1;
      this.#disconnected.clear();
      // a quarantined sole voter gets no ticks: it would elect itself without sending any message that the quarantine
      // could block
      const isHeld =
        this.#backup.quarantine !== undefined && (this.#backup.quarantine.isComparing || this.#config.isSoleVoter);
      if (!isHeld) {
        for (let tick = 0; tick < ticks; tick++) this.#core.tick();
        this.#retryElection();
      }
      if (this.#backup.quarantine?.isComparing === true) this.#backup.compare(this.#backup.quarantine);
      else this.#reports.poll(this.#config.polled, REPORT_MS);
      this.#disk.check(this.#replica.place.index, this.#committed);
      this.#duties.watchDisk();
      this.#proposals.poll(this.#leader);
      this.#reads.expire();
      this.#copies.expire();
      this.#duties.changeMembers();
    });
  }

  /** Retries a failed election early. Raft itself would wait a full election timeout. */
  #retryElection(): void {
    if (this.#status.role !== 'candidate') this.#retryIn = RETRY_TICKS + this.#options.random.next() * RETRY_TICKS;
    else if (--this.#retryIn <= 0) {
      this.#retryIn = RETRY_TICKS + this.#options.random.next() * RETRY_TICKS;
      this.#core.campaign();
    }
  }

  #isUp(id: number): boolean {
    return id === this.#options.id || this.#reports.fresh(id) !== undefined;
  }

  get #logEnd(): LogEnd {
    const index = this.#log.last();
    return { index, term: Number(this.#log.term(index)) };
  }

  get #isInactive(): boolean {
    return this.#isClosed || this.#hasFailed || this.#restoring !== undefined;
  }

  /** Runs an action that gives Raft work. While the member is inactive the action is dropped, like a lost message. */
  #run(run: () => void): void {
    if (this.#isInactive) return;
    try {
      run();
    } catch (error) {
      this.#fail(error);
    }
    this.#wake();
  }

  #fail(error: unknown): void {
    if (this.#hasFailed || this.#isClosed) return;
    this.#hasFailed = true;
    this.#options.failed(error);
  }

  /** Schedules processing, so that everything from one event loop iteration shares a write. */
  #wake(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    setImmediate(() => {
      this.#isScheduled = false;
      if (this.#isInactive) return;
      try {
        this.#sendWaiting();
        this.#processReady();
      } catch (error) {
        this.#fail(error);
      }
    });
  }

  #step(from: number, message: Uint8Array): void {
    try {
      const decoded = decodeMessage(message);
      if (decoded.type === MESSAGE_TYPES.heartbeat) this.checkProgress(from, { term: 0, commit: decoded.commit });
      if (this.#backup.quarantine?.admits(from, decoded) === false || this.#rejectsUnknownSender(from)) return;
      if (contradicts(this.#log, decoded)) this.#fail(forkedLog());
      else this.#core.step(message);
    } catch (error) {
      if (error instanceof CoreFailed) throw explainOlderLog(error);
      this.#options.logger.warn({ err: error, from }, 'another member sent a message that cannot be decoded');
    }
  }

  /**
   * Whether to drop a message because its sender is unknown. A sole voter has admitted every member itself, so an
   * unknown sender with the token belongs to a cluster that this node has forgotten.
   */
  #rejectsUnknownSender(from: number): boolean {
    const { id } = this.#options;
    if (!this.#config.isSoleVoter || this.#backup.quarantine !== undefined) return false;
    if (this.#config.members.learners.includes(from) || this.#rows.get(from) !== undefined) return false;
    // until the whole log is applied, the sender's row may still turn up
    if (this.#status.role === 'leader' && this.#replica.index === this.#log.last())
      this.#fail(clusterExists(`node ${from} of another cluster with the same token expects node ${id} here`, id));
    return true;
  }

  get #leader(): string {
    const { term, leader } = this.#status;
    return leader === 0 ? '' : `${term}/${leader}`;
  }

  #sendWaiting(): void {
    const leader = this.#leader;
    if (leader === '') return;
    const entries = this.#proposals.take(leader);
    if (entries.length > 0 && !this.#propose(entries)) this.#proposals.dropped();
    const readContext = this.#reads.next(leader);
    if (readContext !== undefined) this.#core.readIndex(readContext);
  }

  /** Proposes locally or forwards to the leader. @returns false if the proposal was dropped */
  #propose(entries: readonly Uint8Array[]): boolean {
    const { role, leader } = this.#status;
    if (role !== 'leader') {
      const writer = new ByteWriter();
      for (const entry of entries) writer.bytes(entry);
      return this.#options.peers.send(leader, 'propose', writer.done());
    }
    return tryPropose(() => this.#core.propose(entries));
  }

  #processReady(): void {
    const before = this.#leader;
    const { voters } = this.#config.members;
    for (let todo = this.#core.ready(); todo !== undefined; todo = this.#core.ready()) {
      for (const message of todo.messages) if (message.early) this.#send(message);
      if (todo.snapshot !== undefined) {
        this.#restoring = this.#restore(todo, todo.snapshot).finally(() => {
          this.#restoring = undefined;
          this.#wake();
        });
        this.#restoring.catch((error: unknown) => this.#fail(error));
        return;
      }
      this.#config.noteChanges(todo.entries);
      const startedAt = this.#options.clock.monotonic();
      this.#log.append(todo.entries, todo.hardState, todo.mustSync);
      if (todo.mustSync) this.#disk.logSynced(this.#options.clock.monotonic() - startedAt);
      for (const message of todo.messages) if (!message.early) this.#send(message);
      if (todo.committed !== undefined) this.#commit(todo.committed);
      for (const { index, context } of todo.reads) this.#reads.answered(context, index);
      this.#core.advance();
    }
    for (const id of this.#unreachable) this.#core.unreachable(id);
    this.#unreachable.clear();
    if (this.#backup.quarantine?.hasCaughtUp(this.#logEnd) === true) this.#backup.endQuarantine();
    this.#status = this.#core.status();
    const { leader, role } = this.#status;
    if (leader !== 0) this.#leaderSeenAt = this.#options.clock.monotonic();
    if (role !== 'leader') this.#resigned?.();
    else if (this.#config.members.voters.length < voters.length) {
      // until a learner has the vacant vote, the majority depends on fewer members: do not wait for a tick
      this.#duties.changeMembers();
      this.#wake();
    }
    if (this.#leader === before) return;
    this.#isLeaderSuspect = false;
    if (leader === 0) this.#scheduleTick(this.#tickMs);
    this.#options.logger.info(
      { leader, term: this.#status.term },
      leader === 0 ? 'Meta has no leader' : 'Meta has a leader',
    );
    this.#proposals.poll(this.#leader);
    this.#wake();
  }

  #send({ to, bytes, isSnapshot }: Message): void {
    const { peers, logger } = this.#options;
    if (this.#backup.quarantine !== undefined && isVoteRequest(decodeMessage(bytes))) return;
    if (!isSnapshot) {
      if (!peers.send(to, 'raft', bytes)) this.#unreachable.add(to);
      return;
    }
    const copy = this.#copies.take();
    logger.info({ to }, 'sending a copy of the rows to another member');
    const done = (ok: boolean): void => this.#run(() => this.#core.snapshotSent(to, ok));
    sendCopy(copy, bytes, (part) => peers.copy(to, part)).then(
      () => done(true),
      (error: unknown) => {
        logger.warn({ to, err: error }, 'sending a copy of the rows to another member failed; it will be sent again');
        done(false);
      },
    );
  }

  /**
   * Applies membership changes synchronously, since Raft needs them before it continues. The rows are updated
   * asynchronously.
   */
  #commit([first, last]: readonly [number, number]): void {
    this.#config.commit(this.#core, first, last);
    this.#committed = last;
    this.#applying ??= this.#apply().finally(() => {
      this.#applying = undefined;
    });
  }

  async #apply(): Promise<void> {
    try {
      while (this.#replica.index < this.#committed && !this.#isInactive) {
        const frames = framesOf(this.#log, this.#replica.index + 1, this.#committed + 1, APPLY_BYTES);
        const entries = frames.map(readFrame).map(({ index, term, data, isChange }) => {
          const members = isChange ? this.#config.membersAt(index) : undefined;
          return { index, term, data, members };
        });
        const applied = await this.#replica.apply(entries);
        const { index } = this.#replica;
        this.#config.applied(index);
        const commits = applied.flatMap(({ outcome }) => outcome.commits.filter(({ events }) => events.length > 0));
        this.#rows.follow(commits);
        if (commits.length > 0) this.#options.committed(commits);
        for (const one of applied) {
          if (one.entry.type === 'session-begun' && one.entry.session === this.#options.session)
            this.#endEarlierSessions(one.entry.session);
          this.#proposals.applied(one);
        }
        this.#reads.applied(index);
      }
    } catch (error) {
      this.#fail(error);
    }
  }

  /** Called after the rows were written. Releases the log up to their position. */
  #onRowsWritten(): void {
    if (this.#isInactive) return;
    this.#copies.written(this.#replica);
    try {
      this.#log.release(this.#replica.place.index);
    } catch (error) {
      this.#fail(error);
    }
  }

  /** Ends the sessions of earlier processes of the same node. */
  #endEarlierSessions(session: string): void {
    const id = Number.parseInt(session, 10);
    this.#run(() => this.#endSessions((other, node) => node === id && other !== session));
  }

  /** Ends the matching sessions, which voids their mutations that are still in flight. */
  #endSessions(isOver: (name: string, node: number) => boolean): void {
    const over = [...this.#replica.sessions()].filter((name) => isOver(name, Number.parseInt(name, 10)));
    if (over.length === 0 || this.#status.leader === 0) return;
    this.#propose(over.map((session) => encodeEntry({ type: 'session-ended', session })));
  }

  async #waitUntilCaughtUp(): Promise<void> {
    if (this.#isClosed) throw closed();
    this.#wake();
    await this.#reads.wait();
    await this.#restoring;
  }

  /** Replaces the rows and the log with a received copy. Nothing else is processed or sent until that is done. */
  async #restore(todo: Ready, { index, term, members }: Snapshot): Promise<void> {
    const { directory, logger } = this.#options;
    await this.#applying;
    await this.#replica.close();
    await installCopy(directory, { index, term, members });
    this.#replica = await Replica.open(directory.path, {
      written: () => this.#onRowsWritten(),
      failed: (error) => this.#fail(error),
      clock: this.#options.clock,
    });
    const hardState = todo.hardState ?? this.#log.hardState ?? { term, vote: 0, commit: index };
    this.#log.restart(index, term, { ...hardState, commit: Math.max(hardState.commit, index) });
    this.#config.restart(index, members);
    this.#config.noteChanges(todo.entries);
    if (todo.entries.length > 0) this.#log.append(todo.entries, undefined, true);
    this.#committed = index;
    await this.#rows.read(this.#replica);
    logger.info({ index, revision: this.#replica.revision }, 'this member continues from a copy of the rows');
    if (this.#isClosed) return;
    for (const message of todo.messages) if (!message.early) this.#send(message);
    this.#core.advance();
    this.#options.skipped(this.#replica.revision);
    this.#reads.applied(index);
    // pending proposals may be included in the copy; resending them fetches their results
    this.#proposals.poll('');
  }
}

function readParts(bytes: Uint8Array): Uint8Array[] {
  const reader = new ByteReader(bytes);
  const parts: Uint8Array[] = [];
  while (!reader.isAtEnd) parts.push(reader.bytes());
  return parts;
}

export function closed(): StorageError {
  return new StorageError('CLOSED', 'Meta is closed, or is installing a copy of the rows');
}
