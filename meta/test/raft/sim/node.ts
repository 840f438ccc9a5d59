import { silentLogger } from '@robustmq/core';
import { Process } from '../../../../core/test/sim/process.ts';
import { AddressBook } from '../../../src/raft/address-book.ts';
import { ByteReader } from '../../../src/raft/bytes.ts';
import { RaftClient } from '../../../src/raft/client.ts';
import { RaftLog } from '../../../src/raft/log/raft-log.ts';
import { Member } from '../../../src/raft/member.ts';
import { peerCheck } from '../../../src/raft/peer-check.ts';
import { PeerProgress } from '../../../src/raft/peer-progress.ts';
import { Replica } from '../../../src/raft/replica.ts';
import { MemberService } from '../../../src/raft/service.ts';
import { PowerDisk } from '../power-disk.ts';
import { Level } from './memory-level.ts';

const LIMITS = { fileBytes: 32_768, keepBytes: 32_768, cacheBytes: 16_384 };
const SEARCH_INTERVAL_MS = 500;
const CALL_TIMEOUT_MS = 2000;
/** Short, so that random faults also cause replacements. */
export const REPLACE_AFTER_MS = 3000;
export const KILLED = { names: (count) => count, sector: () => true, resized: () => true };

/** A node's real Meta member and client, with simulated threads, disks and connections. */
export class Node {
  readonly id;
  readonly world;
  databases = new Map();
  disk = new PowerDisk();
  process = new Process();
  client;
  address;
  seeds = [];
  readonly marker = {
    isCopy: false,
    distrust: async () => {
      if (!this.wasRestored) this.world.blame(`${this.id} was never restored, but is quarantined`);
      this.marker.isCopy = true;
    },
    trust: async () => {
      this.marker.isCopy = false;
    },
  };
  /** How long a write to the log blocks the member. */
  syncMs = 0;
  /** Database writes wait for this promise. */
  hang;
  hasMetFormerCluster = false;
  wasRestored = false;
  diskId;
  /** Survives a crash, like the file that `MemberHost` writes. */
  readonly #progress = new PeerProgress();
  #check;
  #session;
  #machine;
  #member;
  #addresses;
  /** Set when the member has dialed another member's outdated address. */
  #hasStaleAddress = false;
  #blockedUntil = 0;
  #starts = 0;

  /** @param machine tells apart nodes with the same id */
  constructor(id, world, machine = `${id}`) {
    this.#machine = machine;
    this.diskId = `${id}`;
    this.id = id;
    this.world = world;
    this.address = `a:${id}`;
    Level.machines.set(machine, this);
  }

  get isUp() {
    return this.client !== undefined && !this.process.isDead;
  }

  get member() {
    return this.process.isRunning ? this.#member : undefined;
  }

  get status() {
    return this.#member?.status();
  }

  /** @param voters the cluster's founders; if empty, the member waits to be admitted */
  async prepare(voters, position = 1) {
    const [index, term] = voters.length === 0 ? [0, 0] : [position, position];
    const log = await this.#openLog();
    log.restart(index, term, { term, vote: 0, commit: index });
    const rows = await Replica.open(this.#path);
    await rows.moveTo({ index, term, members: { voters, learners: [] } });
    await rows.close();
  }

  async start() {
    const process = new Process();
    this.process = process;
    Level.machines.set(this.#machine, this);
    const own = process.clock(this.world.clock, 0);
    const clock = { ...own, monotonic: () => Math.max(own.monotonic(), this.#blockedUntil) };
    this.#addresses = this.#addressBook(process, clock);
    const session = `${this.id}-${this.#machine}-${++this.#starts}`;
    this.#session = session;
    this.#check = peerCheck({ id: this.id, disk: this.diskId }, () => this.#member, this.#progress);
    const [one, other] = this.#ports();
    const service = new MemberService(other, () => this.#member);
    this.client = new RaftClient(one, session, silentLogger);
    this.#member = await Member.open({
      id: this.id,
      session,
      peers: this.#peers(process),
      directory: this.#directory(),
      log: this.#withSyncLatency(await this.#openLog(), process),
      random: this.world.random,
      logger: silentLogger,
      clock,
      marker: this.marker,
      replaceAfterMs: REPLACE_AFTER_MS,
      committed: (commits) => service.committed(commits),
      skipped: (revision) => service.tell({ kind: 'skipped', revision }),
      failed: (error) => this.#failed(error, process),
    });
    service.tell({ kind: 'opened', revision: this.#member.revision });
    this.#search(clock);
  }

  backUp() {
    const databases = new Map([...this.databases].map(([path, rows]) => [path, new Map(rows)]));
    return { image: this.disk.left(KILLED), databases, progress: this.#progress.all };
  }

  /** Restores a stopped node from a backup. Each backup can be restored only once. */
  restore({ image, databases, progress }, { isBlockLevel = false } = {}) {
    this.world.say(`${this.id} is restored from a backup`);
    this.disk = new PowerDisk(image);
    this.databases = new Map([...databases].map(([path, rows]) => [path.replace(/[^/]+/, this.#machine), rows]));
    this.#progress.all = progress;
    this.wasRestored = true;
    this.marker.isCopy = !isBlockLevel;
  }

  /** Kills the process. `survives` selects which unsynced data remains. */
  kill(survives) {
    this.process.kill();
    this.disk = new PowerDisk(this.disk.left(survives));
    this.client = undefined;
    this.#member = undefined;
  }

  /** Simulates disk latency. Never resolves in a dead process. */
  async slowly() {
    const { process } = this;
    await this.hang;
    const { clock, random } = this.world;
    const ms = random.next() * (random.next() < 0.2 ? 300 : 3);
    return new Promise((resolve) => process.clock(clock, 0).timer(ms, resolve));
  }

  get #path() {
    return `/${this.#machine}/rows`;
  }

  #openLog() {
    return RaftLog.open({ ...LIMITS, dir: '/log', fs: this.disk.fs });
  }

  #withSyncLatency(log, process) {
    const { clock } = this.world;
    const append = log.append.bind(log);
    log.append = (entries, hardState, mustSync) => {
      append(entries, hardState, mustSync);
      if (!mustSync || this.syncMs === 0) return;
      const until = Math.max(this.#blockedUntil, clock.monotonic()) + this.syncMs;
      this.#blockedUntil = until;
      process.pause();
      clock.timer(until - clock.monotonic(), () => this.#blockedUntil === until && process.resume());
    };
    return log;
  }

  #addressBook(process, clock) {
    const { id, address, seeds, world } = this;
    return new AddressBook({
      id,
      address,
      seeds,
      clock,
      stored: (other) => this.#member?.addressOf(other) ?? `a:${other}`,
      greet: (at, greeting) => {
        const there = [...world.nodes.values()].find((node) => node.address === at);
        return this.#call(process, there?.id, (node) => node.#addresses.answer(greeting));
      },
    });
  }

  /** Searches for moved members, as `MemberHost` does. */
  #search(clock) {
    clock.timer(SEARCH_INTERVAL_MS, () => this.#search(clock));
    const { leader, members } = this.#member.status();
    if (leader !== 0 && !this.#hasStaleAddress) return;
    this.#hasStaleAddress = false;
    this.#addresses.search(
      members.map(({ id }) => id),
      leader !== 0,
    );
  }

  /** Returns `undefined` if this node has an outdated address for the member. */
  #dial(to) {
    if (this.#addresses.addressOf(to) === this.world.nodes.get(to)?.address) return to;
    this.#hasStaleAddress = true;
    return undefined;
  }

  #hello(to) {
    return { node: this.id, session: this.#session, to, claims: this.#check.claims(to) };
  }

  /** Runs the checks of both sides, as the handshake does. */
  #connects(node, hello) {
    if (node?.member === undefined) return false;
    const refusal = node.#check.refusal(hello) ?? this.#check.refusal(node.#hello(this.id));
    node.#check.heard(hello, refusal);
    return refusal === undefined;
  }

  #call(process, to, handle, timeoutMs = CALL_TIMEOUT_MS) {
    const { world, id } = this;
    return new Promise((resolve, reject) => {
      const fail = () => reject(new Error('no answer'));
      if (process.isDead) return;
      process.clock(world.clock, 0).timer(timeoutMs, fail);
      const hello = this.#hello(to);
      const arrive = async () => {
        const node = world.nodes.get(to);
        if (!this.#connects(node, hello)) return fail();
        const answer = await handle(node);
        return world.carry(to, id, () => process.isDead || resolve(answer));
      };
      if (!world.nodes.get(to)?.isUp || !world.carry(id, to, () => arrive().catch(fail))) fail();
    });
  }

  #failed(error, process) {
    if (process.isDead) return;
    if (error?.code === 'CLUSTER_EXISTS' && this.#member.status().members.length === 1) this.hasMetFormerCluster = true;
    else if (this.disk.isCut) this.world.losesPower(this);
    else this.world.blame(`member ${this.id} has failed: ${error?.stack}`);
  }

  /** Simulates a message channel between two threads, with prompt, ordered delivery. */
  #ports() {
    const { clock } = this.world;
    const own = this.process.clock(clock, 0);
    const listeners = [undefined, undefined];
    return [0, 1].map((side) => ({
      on: (_event, listen) => {
        listeners[side] = listen;
      },
      postMessage: (message) => {
        const copy = structuredClone(message);
        own.timer(0.01, () => listeners[1 - side]?.(copy));
      },
      close: () => {},
    }));
  }

  #peers(process) {
    const { world, id } = this;
    return {
      send: (to, kind, bytes) => {
        if (process.isDead || this.#dial(to) === undefined) return false;
        const copy = Uint8Array.from(bytes);
        const blockedMs = Math.max(0, this.#blockedUntil - world.clock.monotonic());
        const hello = this.#hello(to);
        const arrive = () =>
          this.#connects(world.nodes.get(to), hello) && world.nodes.get(to).member.take(id, kind, copy);
        return world.carry(id, to, arrive, blockedMs);
      },
      copy: (to, part) => {
        const copy = Uint8Array.from(part);
        return this.#call(process, this.#dial(to), ({ member }) => member.receiveCopy(id, copy), 5000);
      },
      transfer: (leader, to) => this.#call(process, this.#dial(leader), ({ member }) => member.resign(to)),
      report: async (to) => {
        const report = await this.#call(process, this.#dial(to), ({ member }) => member.report());
        this.#progress.record(to, report);
        return report;
      },
    };
  }

  /** Stands in for `RowsDirectory`, whose files are not simulated. */
  #directory() {
    const { databases } = this;
    const copy = `${this.#path}.copy`;
    return {
      path: this.#path,
      take: async (_from, bytes) => {
        await this.slowly();
        const reader = new ByteReader(bytes);
        const [kind, count] = [reader.u8(), reader.u32()];
        if (kind === 0 && count === 0) databases.set(copy, new Map());
        const rows = databases.get(copy);
        if (rows === undefined) throw new Error('not the first part');
        if (kind === 1) return reader.bytes();
        while (!reader.isAtEnd) rows.set(reader.text(), Buffer.from(reader.bytes()));
        return undefined;
      },
      drop: async () => void databases.delete(copy),
      swap: async (prepare) => {
        await prepare(copy);
        databases.set(this.#path, databases.get(copy));
        databases.delete(copy);
        this.world.say(`${this.id} continues from a snapshot of the rows`);
      },
    };
  }
}
