/**
 * Runs a member and its connections in a dedicated thread. After a disk failure the member is closed, and reopening is
 * retried until it succeeds.
 */

import type { SecureContextOptions } from 'node:tls';
import { isDeepStrictEqual } from 'node:util';
import type { MessagePort } from 'node:worker_threads';
import {
  type Clock,
  isStorageError,
  type Logger,
  type Random,
  RobustError,
  StorageError,
  type Timer,
} from '@robustmq/core';
import type { DatedMarker, RestoreCheck } from '@robustmq/core/internal/runtime';
import { type Address, NodeLinks } from '@robustmq/proto';
import { ChangeFeed } from '../grpc/change-feed.ts';
import { duplicateNodeError, metaHandlers } from '../grpc/handlers.ts';
import { GrpcServer } from '../grpc/server.ts';
import { type RefusedPeer, RefusedPeers } from '../refused-peers.ts';
import { AddressBook, type Greeting } from './address-book.ts';
import { checkRows, isDamageOf, replaceRows } from './damaged-rows.ts';
import { refuseDuplicate } from './duplicate-member.ts';
import { forkedLog, isForkedLog } from './forked-log.ts';
import { healthDetail } from './health-detail.ts';
import { answerOf, INQUIRE } from './inquiry.ts';
import { JOIN, type JoinAnswer, type JoinRequest, removed } from './join.ts';
import { Member } from './member.ts';
import { type Identity, type MemberDirectory, nameOfCluster } from './member-directory.ts';
import type { MemberLog } from './member-log.ts';
import { addressOf } from './member-rows.ts';
import type { MemberStatus } from './member-status.ts';
import { isOlderLog, olderLog, permanentFailure } from './older-log.ts';
import { COPY, fromJson, GREET, greet, isListeningAt, REPORT, ROWS, requestReport, toJson, WHO } from './peer-calls.ts';
import { isDuplicateRefusal, peerCheck, refuseForeignClient } from './peer-check.ts';
import { PeerProgress } from './peer-progress.ts';
import { MemberService } from './service.ts';

const POLL_INTERVAL_MS = 500;
const FIRST_RETRY_MS = 100;
const MAX_RETRY_MS = 5000;
/** Timeout for one part of a copy. */
const COPY_PART_TIMEOUT_MS = 30_000;
/** Timeout for a whole copy. */
const COPY_TIMEOUT_MS = 600_000;
const SAVE_PROGRESS_MS = 5000;
const ANNOUNCE_MS = 2000;
/** Short, because a node with an empty disk listens only briefly for its former cluster before it starts a new one. */
const REDIAL_MS = 250;
/** Well above the time for which the others take a process that has lost power to be running. */
const DUPLICATE_POLLS = 16;

const RAFT = 'meta.raft';
const PROPOSE = 'meta.propose';
const REMOVED = 'meta.removed';
const TRANSFER = 'meta.transfer';

export interface HostOptions {
  readonly directory: MemberDirectory;
  /** Where this member listens for the other members. */
  readonly listen: Address;
  /** The `host:port` at which the other members reach this one. */
  readonly address: string;
  readonly tls?: SecureContextOptions | undefined;
  /** Where to look for other members that are not at their stored addresses. */
  readonly seeds?: readonly string[] | undefined;
  /** The length of `meta.addrs`. */
  readonly listed?: number | undefined;
  readonly restoreCheck?: RestoreCheck | undefined;
  readonly replaceAfterMs?: number | undefined;
  readonly session: string;
  readonly port: MessagePort;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

export class MemberHost {
  readonly #options: HostOptions;
  readonly #identity: Identity;
  readonly #service: MemberService;
  readonly #links: NodeLinks;
  readonly #addresses: AddressBook;
  readonly #refused: RefusedPeers;
  #reportedRefusals: readonly RefusedPeer[] = [];
  #marker: DatedMarker | undefined;
  readonly #feed: ChangeFeed;
  readonly #grpc: GrpcServer;
  #member: Member | undefined;
  /** Why the member is not open. */
  #failure: unknown;
  /** The other members' addresses, as stored in the directory. */
  #peers: Identity['seeds'] = {};
  #savingPeers: Promise<void> | undefined;
  readonly #progress = new PeerProgress();
  #savedProgress = { all: this.#progress.all, at: Number.NEGATIVE_INFINITY };
  #hasDamagedRows = false;
  /** The member that was asked for its rows. */
  #rowsSource: number | undefined;
  readonly #closing = new AbortController();
  /** Delay before reopening a failed member. It grows while the stored revision does not advance, as on a full disk. */
  #reopen = { revision: -1, delayMs: FIRST_RETRY_MS };
  #isRemoved = false;
  #isAnnouncing = false;
  #duplicatePolls = 0;
  #health = '';
  #pollTimer: Timer;
  #opening: Promise<void> | undefined;
  #isClosed = false;

  private constructor(options: HostOptions, identity: Identity, token: string) {
    const { address, seeds = [], session, port, tls, clock, random, logger } = options;
    this.#options = options;
    this.#identity = identity;
    this.#addresses = new AddressBook({
      id: identity.id,
      address,
      seeds,
      clock,
      stored: (id) => this.#member?.addressOf(id) ?? this.#peers[id] ?? identity.seeds[id],
      greet: async (at, greeting) => checked(await greet(this.#links, at, greeting)),
    });
    this.#refused = new RefusedPeers(clock);
    const refused = (node: number, why: string): void => this.#refused.add(node, why);
    this.#service = new MemberService(port, () => this.#member);
    const self = { cluster: nameOfCluster(token), node: identity.id, session, secret: token };
    this.#feed = new ChangeFeed(clock);
    const handlers = metaHandlers({
      member: () => this.#serving(),
      admit: (request) => this.#admit(request),
      feed: this.#feed,
      clock,
    });
    this.#grpc = new GrpcServer(self, handlers, random, (node, disk) => this.#checkClient(node, disk));
    this.#links = new NodeLinks({
      address: (id) => addressOf(this.#addresses.addressOf(id)),
      maxRedialMs: REDIAL_MS,
      lost: (id) => this.#member?.peerDisconnected(id),
      self,
      peerCheck: { ...peerCheck(identity, () => this.#member, this.#progress), refused },
      http2: (socket) => this.#grpc.accept(socket),
      clock,
      random,
      logger,
      ...(tls && { tls }),
    });
    this.#serveCalls();
    this.#pollTimer = clock.timer(POLL_INTERVAL_MS, () => this.#poll());
  }

  /** @throws CORRUPT, DIRECTORY_LOCKED, FORMAT_TOO_NEW, PORT_IN_USE, BIND_FAILED, ... */
  static async open(options: HostOptions): Promise<MemberHost> {
    const { directory, listen, restoreCheck = 'copies', clock } = options;
    const identity = await directory.identity();
    if (identity.hasOlderLog === true) throw olderLog();
    if (identity.hasForkedLog === true) throw forkedLog();
    const host = new MemberHost(options, identity, await directory.token());
    try {
      host.#progress.all = await directory.lastProgress();
      host.#savedProgress.all = host.#progress.all;
      await host.#links.listen({ ...listen, setting: 'meta' });
      await refuseDuplicate(host.#links, directory, identity.id, options.address);
      host.#peers = await directory.lastPeers();
      host.#marker = await directory.openMarker(restoreCheck, clock);
      await checkRows(directory.rows)
        .then(() => host.#open())
        .catch((error: unknown) => {
          host.#noteFailure(error);
          if (!host.#hasDamagedRows) throw error;
          host.#retryIn(FIRST_RETRY_MS);
        });
      // a poll during a slow start has reported that the member is opening
      host.#reportHealth();
      return host;
    } catch (error) {
      await host.close();
      throw error;
    }
  }

  #serveCalls(): void {
    this.#links.receive(RAFT, (bytes, from) => this.#receive(from, 'raft', bytes));
    this.#links.receive(PROPOSE, (bytes, from) => this.#receive(from, 'propose', bytes));
    this.#links.receive(REMOVED, () => {
      this.#isRemoved = true;
      this.#reportHealth();
    });
    this.#links.serve(COPY, async (part, from) => {
      if (from === this.#rowsSource) await this.#options.directory.rows.take(from, part);
      else await this.#requireMember().receiveCopy(from, part);
      return [];
    });
    this.#links.serve(ROWS, async (_, from) => {
      await this.#requireMember().sendRows(from);
      return [];
    });
    // a member that looks for its duplicate may reach itself
    this.#links.serve(WHO, async (_, _from, { session }) =>
      toJson(session === this.#options.session ? 0 : this.#identity.id),
    );
    this.#links.serve(INQUIRE, async () => toJson(answerOf(this.#member, this.#links, this.#options.listed ?? 0)));
    this.#links.serve(GREET, async (greeting) => toJson(this.#addresses.answer(checked(fromJson(greeting)))));
    this.#links.serve(REPORT, async (_, from) => {
      // a restored member sends no Raft messages, so it would not otherwise learn of its removal
      if (this.#requireMember().isRemoved(from)) this.#links.send(from, REMOVED, []);
      return toJson(this.#requireMember().report());
    });
    this.#links.serve(TRANSFER, async (to) => {
      await this.#requireMember().resign(fromJson<number[]>(to)[0]);
      return [];
    });
    this.#links.serve(JOIN, async (request) => toJson(await this.#admit(fromJson(request))));
  }

  async #checkClient(node: number, disk: string): Promise<void> {
    const { logger } = this.#options;
    try {
      await refuseForeignClient(this.#serving(), node, disk);
    } catch (err) {
      if (err instanceof RobustError && err.code === 'DATA_FOREIGN') {
        const why = `${err.message}. ${err.hint}`;
        this.#refused.add(node, why);
        logger.warn({ why }, 'a node of another cluster was refused');
      }
      throw err;
    }
  }

  async #admit(request: JoinRequest): Promise<JoinAnswer> {
    const { address, disk } = request;
    // a member that announces a new address replaces nobody
    const isTaken =
      this.#others().some((other) => other.address === address) && this.#member?.diskOf(request.id ?? 0) !== disk;
    const isAtAddress = isTaken && (await isListeningAt(this.#links, address, disk));
    return await this.#service.requestAdmission({ ...request, isAtAddress });
  }

  useTls(tls: SecureContextOptions): void {
    this.#links.useTls(tls);
  }

  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#pollTimer.cancel();
    this.#closing.abort();
    await this.#savingPeers;
    await this.#savePeers();
    await this.#saveProgress(0);
    await this.#opening?.catch(() => {}); // already logged
    await this.#member?.resign();
    await this.#member?.close();
    await this.#marker?.close();
    this.#grpc.close();
    await this.#links.close();
  }

  async #open(): Promise<void> {
    const { directory, session, clock, random, logger } = this.#options;
    const log = await directory.openLog();
    try {
      if (this.#hasDamagedRows) await this.#fetchRows(log);
      const member = await Member.open({
        id: this.#identity.id,
        session,
        log,
        clock,
        random,
        logger,
        directory: directory.rows,
        marker: this.#marker,
        replaceAfterMs: this.#options.replaceAfterMs,
        peers: {
          send: (to, kind, bytes) => this.#links.send(to, kind === 'raft' ? RAFT : PROPOSE, bytes),
          copy: (to, part) => this.#links.call(to, COPY, part, { bulk: true, timeoutMs: COPY_PART_TIMEOUT_MS }),
          transfer: (leader, to) => this.#links.call(leader, TRANSFER, toJson([to])),
          report: async (to) => {
            const report = await requestReport(this.#links, to);
            this.#progress.record(to, report);
            return report;
          },
        },
        committed: (commits) => {
          this.#feed.committed(commits);
          this.#service.committed(commits);
        },
        skipped: (revision) => {
          this.#feed.skipTo(revision);
          this.#service.tell({ kind: 'skipped', revision });
        },
        failed: (error) => this.#failed(error),
      });
      const { revision } = member;
      const delayMs = revision === this.#reopen.revision ? 2 * this.#reopen.delayMs : FIRST_RETRY_MS;
      this.#reopen = { revision, delayMs: Math.min(delayMs, MAX_RETRY_MS) };
      this.#member = member;
      this.#failure = undefined;
      this.#feed.skipTo(member.revision);
      this.#service.tell({ kind: 'opened', revision: member.revision });
    } catch (error) {
      log.close();
      throw error;
    }
  }

  async #fetchRows(log: MemberLog): Promise<void> {
    const { directory, random, logger } = this.#options;
    const others = Object.keys(this.#peers);
    const from = Number(others[Math.floor(random.next() * others.length)]);
    this.#rowsSource = from;
    try {
      await this.#links.call(from, ROWS, [], { timeoutMs: COPY_TIMEOUT_MS, signal: this.#closing.signal });
      this.#rowsSource = undefined;
      await replaceRows(directory.rows, log);
    } catch (cause) {
      this.#rowsSource = undefined;
      throw new StorageError('META_UNAVAILABLE', 'the metadata of this node is damaged, and no copy has arrived yet', {
        cause,
        hint: `Start another member: ${Object.values(this.#peers).join(', ')}`,
      });
    }
    this.#hasDamagedRows = false;
    logger.warn({ from }, 'the damaged metadata of this node was replaced by a copy');
  }

  #noteFailure(error: unknown): void {
    const { directory, logger } = this.#options;
    this.#failure = error;
    if (!isDamageOf(directory.rows, error) || Object.keys(this.#peers).length === 0) return;
    logger.error({ why: `${error}` }, 'the metadata of this node is damaged: it asks another member for a copy');
    this.#hasDamagedRows = true;
  }

  /**
   * Closes a failed member and schedules its reopening. That is safe because the log and the rows hold all durable
   * state.
   */
  #failed(error: unknown): void {
    const member = this.#member;
    if (member === undefined || this.#isClosed) return;
    this.#options.logger.error({ err: error }, 'this member of Meta has failed; it will be reopened if possible');
    this.#member = undefined;
    this.#noteFailure(error);
    this.#reportHealth();
    this.#opening = this.#closeFailed(member, error).catch((err: unknown) => {
      this.#options.logger.error({ err }, 'closing this member of Meta failed');
    });
    this.#retryIn(this.#reopen.delayMs);
  }

  async #closeFailed(member: Member, error: unknown): Promise<void> {
    try {
      // persist the failure: otherwise a supervisor would keep restarting the node until it meets a different leader
      if (isOlderLog(error)) await this.#options.directory.saveIdentity({ ...this.#identity, hasOlderLog: true });
      if (isForkedLog(error)) await this.#options.directory.saveIdentity({ ...this.#identity, hasForkedLog: true });
    } finally {
      await member.close();
    }
  }

  #retryIn(delayMs: number): void {
    const isFinal =
      permanentFailure(this.#failure) !== undefined || isStorageError(this.#failure, 'CORRUPT', 'FORMAT_TOO_NEW');
    if (this.#isClosed || (!this.#hasDamagedRows && isFinal)) return;
    this.#options.clock.timer(delayMs, () => {
      if (this.#isClosed) return;
      this.#opening = (this.#opening ?? Promise.resolve())
        .then(() => this.#open())
        .catch((error: unknown) => {
          this.#noteFailure(error);
          this.#retryIn(Math.min(2 * delayMs, MAX_RETRY_MS));
        });
    });
  }

  #requireMember(): Member {
    if (this.#member !== undefined) return this.#member;
    throw new StorageError('META_UNAVAILABLE', 'this member of Meta is not open', { outcome: 'none' });
  }

  /** The member, for requests from nodes without the role meta. They fail over to another member if this throws. */
  #serving(): Member {
    const member = this.#requireMember();
    if (!member.isStalled && !member.isLeaderUnreachable) return member;
    const why = member.isStalled ? 'the disk of this member of Meta hangs' : 'this member does not reach the leader';
    throw new StorageError('META_UNAVAILABLE', why, { outcome: 'unknown' });
  }

  #receive(from: number, kind: 'raft' | 'propose', bytes: Uint8Array): void {
    // a removed member no longer receives the log, so it must be told explicitly
    if (this.#member?.isRemoved(from) === true) this.#links.send(from, REMOVED, []);
    else this.#member?.take(from, kind, bytes);
  }

  #poll(): void {
    this.#pollTimer = this.#options.clock.timer(POLL_INTERVAL_MS, () => this.#poll());
    this.#reportHealth();
    this.#reportRefusals();
    this.#service.expireCalls(this.#options.clock.monotonic(), this.#health);
    // keep connections open: followers exchange nothing until an election, whose first messages would be dropped
    for (const { id } of this.#others()) this.#links.prepare(id);
    this.#savingPeers ??= this.#savePeers()
      .then(() => this.#saveProgress(SAVE_PROGRESS_MS))
      .finally(() => {
        this.#savingPeers = undefined;
      });
    this.#search();
    this.#giveWayToOriginal();
    void this.#announce();
  }

  /** A clone that only waited would take the original's place at its next restart. */
  #giveWayToOriginal(): void {
    const { id } = this.#identity;
    const isRefused =
      this.#member?.hasLeader === false &&
      this.#others().some((other) => isDuplicateRefusal(this.#links.lastError(other.id), id));
    this.#duplicatePolls = isRefused ? this.#duplicatePolls + 1 : 0;
    if (this.#duplicatePolls >= DUPLICATE_POLLS) this.#failed(duplicateNodeError(id));
  }

  #search(): void {
    if (this.#marker === undefined || this.#isRemoved) return; // not yet checked for a duplicate, or already removed
    const others = [...new Set([...this.#others().map(({ id }) => id), ...Object.keys(this.#peers).map(Number)])];
    const hasLeader = (this.#member?.status().leader ?? 0) !== 0;
    if (!hasLeader || others.some((id) => this.#links.lastError(id) !== undefined))
      this.#addresses.search(others, hasLeader);
  }

  #others(): MemberStatus['members'] {
    return this.#member?.status().members.filter(({ id }) => id !== this.#identity.id) ?? [];
  }

  async #savePeers(): Promise<void> {
    const peers = Object.fromEntries(this.#others().flatMap(({ id, address }) => (address ? [[id, address]] : [])));
    if (this.#member?.addressOf(this.#identity.id) === undefined || isDeepStrictEqual(peers, this.#peers)) return;
    try {
      await this.#options.directory.savePeers(peers);
      this.#peers = peers;
    } catch (error) {
      this.#options.logger.debug({ err: error }, 'the addresses of the other members could not be written yet');
    }
  }

  async #saveProgress(intervalMs: number): Promise<void> {
    const { directory, clock, logger } = this.#options;
    const { all } = this.#progress;
    const at = clock.monotonic();
    if (all === this.#savedProgress.all || at - this.#savedProgress.at < intervalMs) return;
    try {
      await directory.saveProgress(all);
      this.#savedProgress = { all, at };
    } catch (error) {
      logger.debug({ err: error }, 'the progress of the other members could not be written yet');
    }
  }

  /** The leader cannot reach a member that has moved, so the member asks another one to record its new address. */
  async #announce(): Promise<void> {
    const { address, random } = this.#options;
    const { id, disk } = this.#identity;
    const known = this.#member?.addressOf(id);
    if (this.#isAnnouncing || known === undefined || known === address) return;
    const others = this.#others();
    const any = others[Math.floor(random.next() * others.length)]?.id;
    if (any === undefined) return;
    this.#isAnnouncing = true;
    try {
      const request: JoinRequest = { id, disk, address };
      const response = await this.#links.call(any, JOIN, toJson(request), { timeoutMs: ANNOUNCE_MS });
      const answer: JoinAnswer = fromJson(response);
      // the other members send the removal notice to this member's previous address, so it would never arrive
      if ('refused' in answer && answer.refused.code === removed(id).code) this.#isRemoved = true;
    } catch (error) {
      this.#options.logger.debug({ err: error, to: any }, 'the address of this member could not be announced');
    }
    this.#isAnnouncing = false;
  }

  #reportRefusals(): void {
    const peers = this.#refused.list();
    if (!isDeepStrictEqual(peers, this.#reportedRefusals)) this.#service.tell({ kind: 'refusals', peers });
    this.#reportedRefusals = peers;
  }

  #reportHealth(): void {
    // this member may have applied its own removal before the others stopped sending it the log
    this.#isRemoved ||= this.#member?.isRemoved(this.#identity.id) === true;
    const detail = healthDetail({
      id: this.#identity.id,
      member: this.#member,
      failure: this.#failure,
      isRemoved: this.#isRemoved,
      addresses: this.#addresses,
      links: this.#links,
      others: () => this.#others().map(({ id }) => id),
    });
    if (detail === this.#health) return;
    // the main thread reports a removal
    if (this.#health === '' && this.#member !== undefined && !this.#isRemoved) this.#options.logger.warn({}, detail);
    this.#health = detail;
    const ended = this.#isRemoved ? removed(this.#identity.id) : permanentFailure(this.#failure);
    this.#service.tell({ kind: 'health', detail, ...(ended && { ended }) });
  }
}

function checked(greeting: Greeting): Greeting {
  if (greeting.hasClaims) return greeting;
  throw new StorageError('NODE_DOWN', `no member of this cluster answers at ${greeting.address}`);
}
