import { silentLogger } from '@robustmq/core';
import { Process } from '../../../../core/test/sim/process.ts';
import { ByteReader } from '../../../src/raft/bytes.ts';
import { RaftClient } from '../../../src/raft/client.ts';
import { RaftLog } from '../../../src/raft/log/raft-log.ts';
import { Member } from '../../../src/raft/member.ts';
import { Replica } from '../../../src/raft/replica.ts';
import { MemberService } from '../../../src/raft/service.ts';
import { PowerDisk } from '../power-disk.ts';
import { Level } from './memory-level.ts';

const LIMITS = { fileBytes: 32_768, keepBytes: 32_768, cacheBytes: 16_384 };

/** A node's member of Meta, as the product runs it, and its client; threads, disks and connections are made up. */
export class Node {
  readonly id;
  readonly world;
  readonly databases = new Map();
  disk = new PowerDisk();
  process = new Process();
  client;
  #member;
  #starts = 0;

  constructor(id, world) {
    this.id = id;
    this.world = world;
    Level.machines.set(`${id}`, this);
  }

  get isUp() {
    return this.client !== undefined && !this.process.isDead;
  }

  get member() {
    return this.process.isRunning ? this.#member : undefined;
  }

  /** @param voters who founded the cluster; nobody: it waits to be let in */
  async prepare(voters) {
    const [index, term] = voters.length === 0 ? [0, 0] : [1, 1];
    const log = await this.#openLog();
    log.restart(index, term, { term, vote: 0, commit: index });
    const rows = await Replica.open(this.#path);
    await rows.moveTo({ index, term, members: { voters, learners: [] } });
    await rows.close();
  }

  async start() {
    const process = new Process();
    this.process = process;
    const session = `${this.id}-${++this.#starts}`;
    const [one, other] = this.#ports();
    const service = new MemberService(other, () => this.#member);
    this.client = new RaftClient(one, session, silentLogger);
    this.#member = await Member.open({
      ...{ id: this.id, session, peers: this.#peers(process), directory: this.#directory() },
      ...{ log: await this.#openLog(), random: this.world.random, logger: silentLogger },
      clock: process.clock(this.world.clock, 0),
      committed: (commits) => service.committed(commits),
      skipped: (revision) => service.tell({ kind: 'skipped', revision }),
      failed: (error) => this.#failed(error, process),
    });
    service.tell({ kind: 'opened', revision: this.#member.revision });
  }

  /** The process is gone, and with the power what was not synced. */
  kill(survives) {
    this.process.kill();
    this.disk = new PowerDisk(this.disk.left(survives));
    this.client = undefined;
    this.#member = undefined;
  }

  /** What the disk does takes its time; a dead process never hears of it. */
  slowly() {
    const { clock, random } = this.world;
    const ms = random.next() * (random.next() < 0.2 ? 300 : 3);
    return new Promise((resolve) => this.process.clock(clock, 0).timer(ms, resolve));
  }

  get #path() {
    return `/${this.id}/rows`;
  }

  #openLog() {
    return RaftLog.open({ ...LIMITS, dir: '/log', fs: this.disk.fs });
  }

  #failed(error, process) {
    if (process.isDead) return;
    if (this.disk.isCut) this.world.losesPower(this);
    else this.world.blame(`member ${this.id} has failed: ${error?.stack}`);
  }

  /** Threads of a process hear each other, soon and in order. */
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
        if (process.isDead) return false;
        const copy = Uint8Array.from(bytes);
        return world.carry(id, to, () => world.nodes.get(to)?.member?.take(id, kind, copy));
      },
      copy: (to, part) => {
        const copy = Uint8Array.from(part);
        return new Promise((resolve, reject) => {
          const fail = () => reject(new Error('no answer'));
          process.clock(world.clock, 0).timer(5000, fail);
          const isSent = world.carry(id, to, () => {
            const member = world.nodes.get(to)?.member;
            if (member === undefined) fail();
            else member.takeCopy(id, copy).then(() => world.carry(to, id, resolve), fail);
          });
          if (!isSent) fail();
        });
      },
      transfer: async () => {},
      report: async (to) => world.nodes.get(to).member.report(),
    };
  }

  /** As `RowsDirectory`, whose files are not simulated. */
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
        this.world.say(`${this.id} goes on from a copy of the rows`);
      },
    };
  }
}
