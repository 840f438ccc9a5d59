/**
 * One member of the cluster's Meta: the loop around Raft's core. Everything between `ready` and `advance` happens in one turn, without an `await`: what
 * this member promises to others is on its disk before it is sent. The rows follow by themselves, and the log keeps what they do not have yet.
 */
import {
  type Clock,
  type DirectoryMarker,
  type Logger,
  type Meta,
  type MetaEntry,
  type Random,
  StorageError,
  type Timer,
} from '@robustmq/core';
import {
  Core,
  CoreFailed,
  type Frame,
  type LogView,
  type Members,
  type Message,
  ProposalDropped,
  type Ready,
  readFrame,
  type Snapshot,
  type Status,
} from '@robustmq/raft-core';
import { corrupt } from '../level-errors.ts';
import { ByteReader, ByteWriter } from './bytes.ts';
import { type RowsDirectory, sendCopy } from './copy.ts';
import { isDamageOf } from './damaged-rows.ts';
import { DiskWatch } from './disk-watch.ts';
import { encodeEntry, type ToldCommit } from './entries.ts';
import { contradicts, forkedLog } from './forked-log.ts';
import { clusterExists } from './join.ts';
import { agree, framesOf, type MemberLog } from './member-log.ts';
import { MemberRows, nextChange } from './member-rows.ts';
import { OfferedCopies } from './offered-copies.ts';
import { explainOlderLog } from './older-log.ts';
import { type LogEnd, PeerReports, type Report } from './peer-reports.ts';
import { Proposals, unanswered } from './proposals.ts';
import { type Comparison, Quarantine } from './quarantine.ts';
import { decodeMessage, enterTerm, isVoteRequest } from './raft-message.ts';
import { Reads } from './reads.ts';
import { Replica } from './replica.ts';

const TICK_MS = 100;
/** So long a follower trusts a silent leader; it asks for the lead within as many more. */
const ELECTION_TICKS = 10;
/** Of committed entries that become rows in one batch. */
const APPLY_BYTES: number = 4 * 1024 * 1024;
/** So few entries behind, a new member counts as ready. */
const CAUGHT_UP = 1000;
const RESEND_MS = 2000;
/** Ticks until who was not elected tries again, and by chance as many more: two who asked at once must not do so for ever. */
const RETRY_TICKS = 3;
const REPORT_MS = 1000;
/** Between two attempts to hand over leadership because of the disk. */
const HANDOVER_MS = 5000;
/** An even number of voters is normal for a moment, while two learners are promoted one after the other. */
const DEMOTE_MS = 3000;

/** The other members, as this one sees them. */
export interface Peers {
  /** @returns false: it was dropped. It may be lost all the same. */
  send(to: number, kind: 'raft' | 'propose', bytes: Uint8Array): boolean;
  /** One part of a copy. */
  copy(to: number, part: Uint8Array): Promise<unknown>;
  /** Asks the leader for `transfer`. */
  transfer(leader: number, to: number | undefined): Promise<unknown>;
  /** Asks for `report`. It must settle within seconds. */
  report(to: number): Promise<Report>;
}

export interface MemberOptions {
  readonly id: number;
  /** Of the client on this node: no other process has it. It begins with the id and `-`. */
  readonly session: string;
  readonly directory: RowsDirectory;
  readonly log: MemberLog;
  readonly peers: Peers;
  /** Tells whether log and rows were restored from a backup. */
  readonly marker?: Pick<DirectoryMarker, 'isCopy' | 'trust'> | undefined;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly tickMs?: number;
  committed(commits: readonly ToldCommit[]): void;
  /** The rows are another member's now: what changed up to this revision is not told. */
  skipped(revision: number): void;
  /** Nothing works any more: close this one, and open it again. */
  failed(error: unknown): void;
}

export interface MemberStatus extends Omit<Status, 'progress'> {
  readonly id: number;
  /** How long there has been no leader. */
  readonly silentMs: number;
  /** Voters that have answered in the last seconds, the reporting member included. */
  readonly votersUp?: number;
  /** Entries that are known to be committed, and that this member has not applied. Absent on a node without the role meta. */
  readonly lagEntries?: number;
  readonly members: readonly {
    readonly id: number;
    readonly address: string | undefined;
    readonly isVoter: boolean;
    /** Entries that it lacks, and whether it answers: as the leader knows it. */
    readonly lag?: number;
    readonly isActive?: boolean;
  }[];
}

export class Member {
  readonly #options: MemberOptions;
  readonly #core: Core;
  readonly #log: MemberLog;
  #replica: Replica;
  readonly #proposals: Proposals;
  readonly #reads: Reads;
  /** Entries in the log that change the members; with them, once they are committed. */
  readonly #changes = new Map<number, Members | undefined>();
  #members: Members;
  #lastChange: number;
  readonly #rows = new MemberRows();
  #status: Status;
  #heardAt: number;
  #committed: number;
  #applying: Promise<void> | undefined;
  #restoring: Promise<void> | undefined;
  readonly #copies: OfferedCopies;
  /** Members to whom a message was lost. */
  readonly #lost = new Set<number>();
  #askedChange = { members: undefined as Members | undefined, at: 0 };
  #changedAt: number;
  readonly #reports: PeerReports;
  readonly #disk: DiskWatch;
  #handoverAt = Number.NEGATIVE_INFINITY;
  #quarantine: Quarantine | undefined;
  #isChangingTerm = false;
  #resigned: (() => void) | undefined;
  /** Ticks until this candidate tries again. */
  #retryIn = 0;
  /** Members whose connection has ended since the last tick. */
  readonly #hungUp = new Set<number>();
  #tick: Timer;
  #isAwake = false;
  #isClosed = false;
  /** What Raft has asked for was not done as a whole: this object must do nothing more. */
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
    if (options.marker?.isCopy === true) this.#quarantine = new Quarantine(id, this.#reports.latest);
    this.#changedAt = clock.monotonic();
    this.#members = members;
    this.#lastChange = 0;
    this.#committed = index;
    this.#noteChanges(framesOf(log, index + 1, log.last() + 1));
    const view: LogView = {
      first: () => log.first(),
      last: () => log.last(),
      term: (at) => log.term(at),
      entries: (from, to, maxBytes) => log.entries(from, to, maxBytes),
      snapshot: () => this.#copies.offer(this.#replica, this.#lastChange),
    };
    this.#core = new Core(view, {
      clock,
      random,
      log: (level, line) => logger[level === 'info' ? 'debug' : level]({}, `raft: ${line}`),
    });
    this.#core.start({ id, applied: index, members, hardState: log.hardState, electionTicks: ELECTION_TICKS });
    this.#status = this.#core.status();
    this.#heardAt = clock.monotonic();
    this.#tick = clock.timer(this.#tickMs, () => this.#onTick());
  }

  /** @throws as `Replica.open`; CORRUPT: the log lacks what the rows have */
  static async open(options: MemberOptions): Promise<Member> {
    const { directory, log } = options;
    let member: Member | undefined;
    const replica = await Replica.open(directory.path, {
      written: () => {
        if (member !== undefined) member.#written();
      },
      failed: (error) => {
        if (member !== undefined) member.#fail(error);
      },
      clock: options.clock,
    });
    try {
      agree(log, replica.place, directory.path);
      member = new Member(options, replica);
      await member.#rows.read(replica);
      if (member.#quarantine !== undefined) member.#announceCopy();
      // nobody else can lead
      if (member.#isSoleVoter && member.#quarantine === undefined) member.#core.campaign();
      member.#wake();
      return member;
    } catch (error) {
      await replica.close();
      throw error;
    }
  }

  /** Of what this member's rows have now. */
  get revision(): number {
    return this.#replica.revision;
  }

  /** Its database has stopped storing committed entries. */
  get isStalled(): boolean {
    return this.#disk.isStalled;
  }

  /** The members that a restored copy is waiting for. `undefined`: this member is trusted. */
  get waitingFor(): readonly number[] | undefined {
    return this.#quarantine?.waitingFor(this.report());
  }

  // ---- the client

  /** In one entry, in this order. @param bytes of `encodeMutations`, numbered in `session`, by default this member's */
  commit(numbers: readonly number[], bytes: Uint8Array, session?: string): ReturnType<Proposals['add']> {
    if (this.#isClosed) return Promise.reject(closed());
    this.#wake();
    return this.#proposals.add(numbers, bytes, session);
  }

  hasSession(session: string): boolean {
    return [...this.#replica.sessions()].includes(session);
  }

  /** For a node that is no member. Proposed only once: a late copy would revive a session that has ended. @returns it has begun; else ask again */
  beginSession(session: string): boolean {
    const hasBegun = this.hasSession(session);
    if (hasBegun) this.#endEarlierSessions(session);
    else if (this.#leader !== '') this.#do(() => this.#propose([encodeEntry({ type: 'session-begun', session })]));
    return hasBegun;
  }

  async get(key: string): Promise<MetaEntry | undefined> {
    await this.#caughtUp();
    return this.#replica.get(key).catch((error: unknown) => this.#readFailed(error));
  }

  async list(options: Parameters<Meta['list']>[0]): ReturnType<Meta['list']> {
    await this.#caughtUp();
    return this.#replica.list(options).catch((error: unknown) => this.#readFailed(error));
  }

  #readFailed(error: unknown): never {
    if (isDamageOf(this.#options.directory, error)) this.#fail(error);
    throw error;
  }

  // ---- the other members

  /** What another member has sent. Whatever comes at a bad moment may be lost. */
  take(from: number, kind: 'raft' | 'propose', bytes: Uint8Array): void {
    if (kind === 'raft') this.#do(() => this.#step(from, bytes));
    else if (this.#status.role === 'leader') this.#do(() => this.#propose(readParts(bytes)));
  }

  /** A part of a copy of the rows. Resolves when it is on disk; the last one, when this member goes on from there. */
  async takeCopy(from: number, part: Uint8Array): Promise<void> {
    const { directory } = this.#options;
    if (this.#isIdle) throw closed();
    const message = await directory.take(from, part);
    if (message === undefined) return;
    this.#do(() => {
      this.#step(from, message);
      this.#pump();
    });
    const restoring = this.#restoring as Promise<void> | undefined; // `#pump` may have set it
    if (restoring === undefined) await directory.drop();
    else await restoring;
  }

  /** To a member whose own are damaged. Resolves when it has them all. */
  async sendRows(to: number): Promise<void> {
    if (this.#isIdle) throw closed();
    await sendCopy(await this.#replica.nextCopy(), new Uint8Array(), (part) => this.#options.peers.copy(to, part));
  }

  report(): Report {
    return {
      term: this.#status.term,
      commit: this.#committed,
      members: this.#members,
      isLeader: this.#status.role === 'leader',
      logEnd: this.#logEnd,
      isCopy: this.#quarantine !== undefined,
      syncMs: this.#disk.syncMs,
      isStalled: this.#disk.isStalled,
    };
  }

  /** The connection to another member has ended. */
  hungUp(id: number): void {
    this.#hungUp.add(id);
  }

  /** Where another member is reached. */
  addressOf(id: number): string | undefined {
    return this.#rows.get(id)?.address;
  }

  /** It was taken out, and Raft has let it go, too: until then it may even lead. */
  isOut(id: number): boolean {
    const { voters, learners } = this.#members;
    return this.#rows.get(id)?.isRemoved === true && !voters.includes(id) && !learners.includes(id);
  }

  status(): MemberStatus {
    const { progress, ...status } = this.#status;
    const { voters, learners } = this.#members;
    const commit = Math.max(status.commit, ...voters.map((id) => this.#reports.fresh(id)?.commit ?? 0));
    return {
      id: this.#options.id,
      ...status,
      votersUp: voters.filter((id) => this.#isUp(id)).length,
      lagEntries: Math.max(0, commit - this.#replica.index),
      silentMs: this.#options.clock.monotonic() - this.#heardAt,
      members: [...voters, ...learners]
        .sort((a, b) => a - b)
        .map((id) => {
          const known = progress.find((one) => one.id === id);
          const lag = known && { lag: Math.max(0, status.commit - known.match), isActive: known.isActive };
          return { id, address: this.addressOf(id), isVoter: voters.includes(id), ...lag };
        }),
    };
  }

  /** Lets another voter lead, whoever leads now. @throws META_UNAVAILABLE: nobody does */
  async transfer(to?: number): Promise<void> {
    const { role, leader } = this.#status;
    if (role === 'leader') return this.resign(to);
    if (leader === 0) throw unanswered(false);
    await this.#options.peers.transfer(leader, to);
  }

  /** Lets another voter lead, the named one or the one that has most of the log. Does nothing where this member does not lead. Resolves when it no longer does, or soon after. */
  async resign(to?: number): Promise<void> {
    const others = this.#status.progress.filter(
      ({ id, isActive }) => id !== this.#options.id && isActive && this.#members.voters.includes(id),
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
      this.#do(() => this.#core.transfer(target));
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
    await this.#restoring?.catch(() => {}); // told to `failed`
    await this.#copies.close();
    await this.#replica.close();
    this.#log.close();
  }

  // ---- the loop

  get #tickMs(): number {
    return this.#options.tickMs ?? TICK_MS;
  }

  #onTick(): void {
    const { clock } = this.#options;
    this.#tick = clock.timer(this.#tickMs, () => this.#onTick());
    this.#do(() => {
      // A leader that hung up has had its time. If it lives, its next heartbeat undoes this, and pre-vote keeps it in office
      const ticks = this.#hungUp.has(this.#status.leader) ? ELECTION_TICKS : 1;
      this.#hungUp.clear();
      // a sole voter would elect itself without a message that the quarantine could hold back
      const isHeld = this.#quarantine !== undefined && (this.#quarantine.isComparing || this.#isSoleVoter);
      if (!isHeld) {
        for (let tick = 0; tick < ticks; tick++) this.#core.tick();
        this.#tryAgain();
      }
      if (this.#quarantine?.isComparing === true) this.#compare(this.#quarantine);
      else this.#reports.poll(this.#others, REPORT_MS);
      this.#watchDisk();
      this.#proposals.look(this.#leader);
      this.#reads.look();
      this.#copies.look();
      this.#changeMembers();
    });
  }

  /** Raft itself would wait for a whole election timeout, another one to two seconds. */
  #tryAgain(): void {
    if (this.#status.role !== 'candidate') this.#retryIn = RETRY_TICKS + this.#options.random.next() * RETRY_TICKS;
    else if (--this.#retryIn <= 0) {
      this.#retryIn = RETRY_TICKS + this.#options.random.next() * RETRY_TICKS;
      this.#core.campaign();
    }
  }

  get #isSoleVoter(): boolean {
    const { voters } = this.#members;
    return voters.length === 1 && voters[0] === this.#options.id;
  }

  get #others(): number[] {
    return this.#members.voters.filter((id) => id !== this.#options.id);
  }

  #isUp(id: number): boolean {
    return id === this.#options.id || this.#reports.fresh(id) !== undefined;
  }

  get #logEnd(): LogEnd {
    const index = this.#log.last();
    return { index, term: Number(this.#log.term(index)) };
  }

  get #isIdle(): boolean {
    return this.#isClosed || this.#hasFailed || this.#restoring !== undefined;
  }

  /** Something that gives Raft more to do. Whatever comes while it can do nothing is lost, as on the network. */
  #do(run: () => void): void {
    if (this.#isIdle) return;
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

  /** What comes in one turn of the event loop is written at once. */
  #wake(): void {
    if (this.#isAwake) return;
    this.#isAwake = true;
    setImmediate(() => {
      this.#isAwake = false;
      if (this.#isIdle) return;
      try {
        this.#sendWaiting();
        this.#pump();
      } catch (error) {
        this.#fail(error);
      }
    });
  }

  #step(from: number, message: Uint8Array): void {
    try {
      const decoded = decodeMessage(message);
      if (this.#quarantine?.admits(from, decoded) === false || this.#refusesStranger(from)) return;
      if (contradicts(this.#log, decoded)) this.#fail(forkedLog());
      else this.#core.step(message);
    } catch (error) {
      if (error instanceof CoreFailed) throw explainOlderLog(error);
      this.#options.logger.warn({ err: error, from }, 'another member sent what cannot be read');
    }
  }

  /** A sole voter has admitted every member itself. Any other sender with the token belongs to a cluster that this node has forgotten. */
  #refusesStranger(from: number): boolean {
    const { id } = this.#options;
    if (!this.#isSoleVoter || this.#quarantine !== undefined) return false;
    if (this.#members.learners.includes(from) || this.#rows.get(from) !== undefined) return false;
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
    const question = this.#reads.next(leader);
    if (question !== undefined) this.#core.readIndex(question);
  }

  /** At the leader, wherever it is. @returns false: it did not get there */
  #propose(entries: readonly Uint8Array[]): boolean {
    const { role, leader } = this.#status;
    if (role !== 'leader') {
      const writer = new ByteWriter();
      for (const entry of entries) writer.bytes(entry);
      return this.#options.peers.send(leader, 'propose', writer.done());
    }
    return unlessDropped(() => this.#core.propose(entries));
  }

  #pump(): void {
    const before = this.#leader;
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
      this.#noteChanges(todo.entries);
      const startedAt = this.#options.clock.monotonic();
      this.#log.append(todo.entries, todo.hardState, todo.mustSync);
      if (todo.mustSync) this.#disk.logSynced(this.#options.clock.monotonic() - startedAt);
      for (const message of todo.messages) if (!message.early) this.#send(message);
      if (todo.committed !== undefined) this.#commit(todo.committed);
      for (const { index, context } of todo.reads) this.#reads.answered(context, index);
      this.#core.advance();
    }
    for (const id of this.#lost) this.#core.unreachable(id);
    this.#lost.clear();
    if (this.#quarantine?.hasCaughtUp(this.#logEnd) === true) this.#endQuarantine();
    this.#status = this.#core.status();
    const { leader, role } = this.#status;
    if (leader !== 0) this.#heardAt = this.#options.clock.monotonic();
    if (role !== 'leader') this.#resigned?.();
    if (this.#leader === before) return;
    this.#options.logger.info(
      { leader, term: this.#status.term },
      leader === 0 ? 'Meta has no leader' : 'Meta has a leader',
    );
    this.#proposals.look(this.#leader);
    this.#wake();
  }

  #send({ to, bytes, isSnapshot }: Message): void {
    const { peers, logger } = this.#options;
    if (this.#quarantine !== undefined && isVoteRequest(decodeMessage(bytes))) return;
    if (!isSnapshot) {
      if (!peers.send(to, 'raft', bytes)) this.#lost.add(to);
      return;
    }
    const copy = this.#copies.take();
    logger.info({ to }, 'another member gets a copy of the rows');
    const done = (ok: boolean): void => this.#do(() => this.#core.snapshotSent(to, ok));
    sendCopy(copy, bytes, (part) => peers.copy(to, part)).then(
      () => done(true),
      (error: unknown) => {
        logger.warn({ to, err: error }, 'another member did not get the copy of the rows, which is sent again');
        done(false);
      },
    );
  }

  #noteChanges(entries: readonly Frame[]): void {
    const [first] = entries;
    if (first === undefined) return;
    const { index: from } = readFrame(first);
    for (const index of this.#changes.keys()) if (index >= from) this.#changes.delete(index);
    for (const { index, isChange } of entries.map(readFrame)) if (isChange) this.#changes.set(index, undefined);
  }

  /** Raft must know its new members before it goes on; the rows follow. */
  #commit([first, last]: readonly [number, number]): void {
    for (const [index, known] of this.#changes) {
      if (index < first || index > last || known !== undefined) continue;
      const [frame] = framesOf(this.#log, index, index + 1);
      if (frame === undefined) continue;
      const { members, kind, id } = this.#core.applyChange(readFrame(frame).data);
      this.#options.logger.info({ kind, id, members }, 'the members of the cluster have changed');
      this.#changes.set(index, members);
      this.#members = members;
      this.#lastChange = index;
      this.#changedAt = this.#options.clock.monotonic();
    }
    this.#committed = last;
    this.#applying ??= this.#apply().finally(() => {
      this.#applying = undefined;
    });
  }

  async #apply(): Promise<void> {
    try {
      while (this.#replica.index < this.#committed && !this.#isIdle) {
        const frames = framesOf(this.#log, this.#replica.index + 1, this.#committed + 1, APPLY_BYTES);
        const entries = frames.map(readFrame).map(({ index, term, data, isChange }) => {
          const members = isChange ? this.#changes.get(index) : undefined;
          return { index, term, data, members };
        });
        const applied = await this.#replica.apply(entries);
        const { index } = this.#replica;
        for (const at of this.#changes.keys()) if (at <= index) this.#changes.delete(at);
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

  /** The log is needed no more up to the place of the rows. */
  #written(): void {
    if (this.#isIdle) return;
    this.#copies.written(this.#replica);
    try {
      this.#log.release(this.#replica.place.index);
    } catch (error) {
      this.#fail(error);
    }
  }

  /** Those of earlier processes of its node. */
  #endEarlierSessions(session: string): void {
    const id = Number.parseInt(session, 10);
    this.#do(() => this.#endSessions((other, node) => node === id && other !== session));
  }

  /** What came from them, and may still be on its way, counts no more. */
  #endSessions(isOver: (name: string, node: number) => boolean): void {
    const over = [...this.#replica.sessions()].filter((name) => isOver(name, Number.parseInt(name, 10)));
    if (over.length === 0 || this.#status.leader === 0) return;
    this.#propose(over.map((session) => encodeEntry({ type: 'session-ended', session })));
  }

  async #caughtUp(): Promise<void> {
    if (this.#isClosed) throw closed();
    this.#wake();
    await this.#reads.wait();
    await this.#restoring;
  }

  /** A copy has come, and takes the place of rows and log. Until then nothing else is done or sent. */
  async #restore(todo: Ready, { index, term, members }: Snapshot): Promise<void> {
    const { directory, logger } = this.#options;
    await this.#applying;
    await this.#replica.close();
    await directory.swap(async (path) => {
      const copy = await Replica.open(path);
      try {
        if (copy.place.index !== index) throw corrupt(path, `a copy of entry ${copy.place.index} instead of ${index}`);
        await copy.moveTo({ index, term, members, isCopy: true });
      } finally {
        await copy.close();
      }
    });
    this.#replica = await Replica.open(directory.path, {
      written: () => this.#written(),
      failed: (error) => this.#fail(error),
      clock: this.#options.clock,
    });
    const hardState = todo.hardState ?? this.#log.hardState ?? { term, vote: 0, commit: index };
    this.#log.restart(index, term, { ...hardState, commit: Math.max(hardState.commit, index) });
    this.#changes.clear();
    this.#noteChanges(todo.entries);
    if (todo.entries.length > 0) this.#log.append(todo.entries, undefined, true);
    this.#committed = index;
    this.#members = members;
    this.#lastChange = index;
    await this.#rows.read(this.#replica);
    logger.info({ index, revision: this.#replica.revision }, 'this member goes on from a copy of the rows');
    if (this.#isClosed) return;
    for (const message of todo.messages) if (!message.early) this.#send(message);
    this.#core.advance();
    this.#options.skipped(this.#replica.revision);
    this.#reads.applied(index);
    // some of them may be in the copy: sent again, they get their results
    this.#proposals.look('');
  }

  // ---- a restored copy

  #announceCopy(): void {
    const { logger } = this.#options;
    if (this.#isSoleVoter && this.#members.learners.length === 0) {
      logger.warn({}, 'the metadata may be restored from a backup, and there is no other member to compare it with');
      this.#endQuarantine();
    } else logger.warn({}, 'the metadata may be restored from a backup: comparing it with the other members');
  }

  #compare(quarantine: Quarantine): void {
    const own = this.report();
    this.#reports.poll(quarantine.peers(own), 2 * this.#tickMs);
    const comparison = this.#isChangingTerm ? undefined : quarantine.compare(own);
    if (comparison !== undefined) void this.#changeTerm(quarantine, comparison);
  }

  /** The new term deposes the leader. A handover gets there without an election timeout, so it is tried first. */
  async #changeTerm(quarantine: Quarantine, comparison: Comparison): Promise<void> {
    this.#isChangingTerm = true;
    const reports = [...this.#reports.latest];
    const [leader, led] = reports.find(([, { isLeader, term }]) => isLeader && term + 1 === comparison.term) ?? [];
    const successor = led?.members.voters.find(
      (id) => id !== leader && this.#reports.fresh(id)?.isCopy !== true && this.#reports.latest.has(id),
    );
    if (leader !== undefined && successor !== undefined)
      await this.#options.peers.transfer(leader, successor).catch(() => {}); // then there is an election
    this.#do(() => {
      this.#core.step(enterTerm(comparison.term));
      quarantine.startCatchingUp(comparison);
    });
    this.#isChangingTerm = false;
  }

  #endQuarantine(): void {
    this.#quarantine = undefined;
    this.#options.logger.info(this.#logEnd, 'the metadata of this node is trusted again');
    void this.#options.marker?.trust();
  }

  // ---- the leader's duties

  /** Every commit waits for the leader's disk, so a leader hands over to a voter with a clearly better one. */
  #watchDisk(): void {
    const { clock, logger } = this.#options;
    this.#disk.check(this.#replica.place.index, this.#committed);
    if (this.#status.role !== 'leader' || clock.monotonic() - this.#handoverAt < HANDOVER_MS) return;
    const to = this.#byHealth().find((id) => {
      const report = this.#reports.fresh(id);
      return report !== undefined && this.#disk.isWorseThan(report);
    });
    if (to === undefined) return;
    this.#handoverAt = clock.monotonic();
    const { syncMs, isStalled } = this.#disk;
    logger.warn({ to, syncMs, isStalled }, 'the disk of this node is slow or hangs: handing over leadership of Meta');
    void this.resign(to);
  }

  /** The other voters: those that are up first, then by the length of their logs. */
  #byHealth(): number[] {
    const matchOf = (id: number): number => this.#status.progress.find((one) => one.id === id)?.match ?? 0;
    return this.#others.sort((a, b) => Number(this.#isUp(b)) - Number(this.#isUp(a)) || matchOf(b) - matchOf(a));
  }

  /** The leader makes Raft's members those of the rows, step by step. */
  #changeMembers(): void {
    const { role, progress, commit } = this.#status;
    if (role !== 'leader') return;
    const now = this.#options.clock.monotonic();
    const asked = this.#askedChange;
    if (asked.members === this.#members && now - asked.at < RESEND_MS) return;
    const hasCaughtUp = (id: number): boolean =>
      progress.some((one) => one.id === id && one.isActive && one.match > 0 && one.match + CAUGHT_UP >= commit);
    const spare = now - this.#changedAt < DEMOTE_MS ? undefined : this.#byHealth().at(-1);
    const change = nextChange(this.#rows.all, this.#members, hasCaughtUp, spare);
    if (change === undefined) {
      this.#endSessions((_, node) => this.isOut(node));
      return;
    }
    this.#askedChange = { members: this.#members, at: now };
    const [kind, id] = change;
    if (kind === 'remove' && id === this.#options.id) {
      void this.resign(); // who leads then removes this one
      return;
    }
    unlessDropped(() => this.#core.change(kind, id));
  }
}

/** @returns false: Raft does not take it now */
function unlessDropped(propose: () => void): boolean {
  try {
    propose();
    return true;
  } catch (error) {
    if (error instanceof ProposalDropped) return false;
    throw error;
  }
}

function readParts(bytes: Uint8Array): Uint8Array[] {
  const reader = new ByteReader(bytes);
  const parts: Uint8Array[] = [];
  while (!reader.isAtEnd) parts.push(reader.bytes());
  return parts;
}

export function closed(): StorageError {
  return new StorageError('CLOSED', 'Meta is closed, or takes over a copy');
}
