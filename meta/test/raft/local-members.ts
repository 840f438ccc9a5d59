import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { MessageChannel } from 'node:worker_threads';
import { silentLogger, systemClock, systemRandom } from '@robustmq/core';
import { RaftClient } from '../../src/raft/client.ts';
import { RowsDirectory } from '../../src/raft/copy.ts';
import { Member } from '../../src/raft/member.ts';
import { memberCodec } from '../../src/raft/member-rows.ts';
import { Replica } from '../../src/raft/replica.ts';
import { MemberService } from '../../src/raft/service.ts';
import { MemoryLog } from './memory-log.ts';

/** Members in one process, whose messages can be lost. Rows are stored on disk and logs in memory. */
export class LocalMembers {
  readonly members = new Map();
  /** Return true to drop a message from `from` to `to`. */
  lose = (_from, _to) => false;
  readonly #folder = mkdtemp(join(tmpdir(), 'robust-members-'));
  readonly #options;

  /** @param options replace those that each member is opened with */
  constructor(options = {}) {
    this.#options = options;
  }

  /** @param voters the initial voters; if empty, the member waits for a leader to contact it */
  async start(id, voters = []) {
    const folder = join(await this.#folder, `${id}`);
    const one = { id, log: new MemoryLog(), directory: new RowsDirectory(folder), process: 0 };
    await mkdir(folder, { recursive: true });
    const [index, term] = voters.length === 0 ? [0, 0] : [1, 1];
    const rows = await Replica.open(one.directory.path);
    await rows.moveTo({ index, term, members: { voters, learners: [] } });
    await rows.close();
    one.log.restart(index, term, { term, vote: 0, commit: index });
    this.members.set(id, one);
    return this.restart(id);
  }

  async restart(id) {
    const one = this.members.get(id);
    const session = `${id}-${++one.process}`;
    const { port1, port2 } = new MessageChannel();
    one.service = new MemberService(port2, () => one.member);
    one.client = new RaftClient(port1, session);
    const peers = {
      send: (to, kind, bytes) => {
        if (this.lose(id, to)) return false;
        const copy = Uint8Array.from(bytes);
        setImmediate(() => this.members.get(to)?.member?.take(id, kind, copy));
        return true;
      },
      report: async (to) => {
        if (this.lose(id, to) || this.lose(to, id)) throw new Error('lost');
        return this.members.get(to).member.report();
      },
      copy: async (to, part) => {
        if (this.lose(id, to)) throw new Error('lost');
        await this.members.get(to).member.receiveCopy(id, Uint8Array.from(part));
      },
    };
    one.member = await Member.open({
      id,
      session,
      peers,
      directory: one.directory,
      log: one.log,
      clock: systemClock,
      random: systemRandom,
      logger: silentLogger,
      tickMs: 10,
      committed: (commits) => one.service.committed(commits),
      skipped: (revision) => one.service.tell({ kind: 'skipped', revision }),
      failed: (error) => {
        one.failure = error;
      },
      ...this.#options,
    });
    one.service.tell({ kind: 'opened', revision: one.member.revision });
    return one.client;
  }

  /** Admits a member by writing its row. */
  async admit(client, id) {
    const value = memberCodec.encode({ address: `local:${id}`, disk: `disk ${id}` });
    await client.commit({ id: `member ${id}`, puts: [{ key: `member/${id}`, value }] });
  }

  async stop(id) {
    const one = this.members.get(id);
    const { member } = one;
    one.member = undefined;
    await member.close();
    one.client.close();
  }

  async close() {
    for (const [id, { member }] of this.members) if (member !== undefined) await this.stop(id);
    await rm(await this.#folder, { recursive: true });
  }
}
