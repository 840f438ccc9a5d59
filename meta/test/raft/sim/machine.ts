import { crc32 } from 'node:zlib';
import { Core, readFrame } from '@robustmq/raft-core';
import { PowerDisk } from '../power-disk.ts';

const NO_MEMBERS = { voters: [], learners: [] };
/** Only a few entries per file, so that the log often drops, retains and rereads files. */
const LIMITS = { fileBytes: 40_960, keepBytes: 40_960, cacheBytes: 8192 };

/** One member: the real Raft core and log, with a minimal state machine. */
export class Machine {
  readonly id;
  readonly world;
  disk = new PowerDisk();
  /** The state on disk. It is written atomically and lags behind `state`. */
  saved = { index: 0, term: 0, members: NO_MEMBERS, crc: 0 };
  state = this.saved;
  core;
  log;
  /** Steps until the machine resumes. */
  pausedFor = 0;
  isLost = false;

  /** @param founders the cluster's initial voters; if omitted, the member waits to be admitted */
  constructor(id, world, founders) {
    this.id = id;
    this.world = world;
    if (founders !== undefined) this.saved = { index: 1, term: 1, members: { voters: founders, learners: [] }, crc: 0 };
  }

  get isRunning() {
    return this.core !== undefined;
  }

  async start() {
    const { world, id } = this;
    this.log = await world.openLog({ ...LIMITS, dir: '/log', fs: this.disk.fs });
    this.state = this.saved;
    const { index, term, members } = this.state;
    // a snapshot was saved, but power failed before the log was reset to match it
    if (this.log.term(index) !== term)
      this.log.restart(index, term, { ...(this.log.hardState ?? { term, vote: 0 }), commit: index });
    const view = {
      first: () => this.log.first(),
      last: () => this.log.last(),
      term: (at) => this.log.term(at),
      entries: (from, to, maxBytes) => this.log.entries(from, to, maxBytes),
      snapshot: () => ({ ...this.state, data: Buffer.from(`${this.state.crc}`) }),
    };
    this.core = new Core(view, world);
    this.core.start({ id, applied: index, members, hardState: this.log.hardState });
  }

  /** Kills the process. `survives` selects which unsynced data remains. */
  stop(survives) {
    this.disk = new PowerDisk(this.disk.left(survives));
    this.core = undefined;
    this.pausedFor = 0;
  }

  pump() {
    const { world, id, log, core } = this;
    for (let todo = core.ready(); todo !== undefined; todo = core.ready()) {
      for (const message of todo.messages) if (message.early) world.send(id, message);
      if (todo.snapshot !== undefined) {
        const { data, ...place } = todo.snapshot;
        this.state = { ...place, crc: Number(Buffer.from(data)) };
        this.saved = this.state;
        log.restart(place.index, place.term, todo.hardState ?? log.hardState);
      }
      log.append(todo.entries, todo.hardState, todo.mustSync);
      for (const entry of todo.entries.map(readFrame)) world.judge.wrote(id, entry, log.term(entry.index - 1));
      for (const message of todo.messages) if (!message.early) world.send(id, message);
      if (todo.committed !== undefined) this.#apply(todo.committed);
      for (const { index, context } of todo.reads) world.read(id, index, Number(Buffer.from(context)));
      core.advance();
    }
    const { role, term } = core.status();
    if (role === 'leader') world.judge.leads(id, term, log);
  }

  #apply([first, last]) {
    const { world, id, log, core } = this;
    const { term: knownIn } = core.status();
    for (const entry of log.entries(first, last + 1, Number.MAX_SAFE_INTEGER).map(readFrame)) {
      const { index, term, data, isChange } = entry;
      world.judge.applied(id, entry, knownIn);
      const members = isChange ? core.applyChange(data).members : this.state.members;
      this.state = { index, term, members, crc: crc32(data, this.state.crc) };
    }
    if (world.random.next() < 0.3) {
      this.saved = this.state;
      log.release(this.saved.index);
    }
  }
}
