import { sleep } from '@robustmq/core/internal/runtime';
import { SeededRandom, VirtualClock } from '@robustmq/core/internal/testing';
import { batch } from '../batches.ts';
import { loadFileSystem } from '../inline-wal-worker.ts';
import { openInMemory } from '../memory-engine.ts';
import { CachedDisk } from './cached-disk.ts';

const SHARDS = 3;
const ROUNDS = 3;
const RECOVERY_MS = 30_000;
/** The files in use, and the failed ones that the log may keep. */
const MAX_WAL_FILES = 32;

/** The steps that fail, their error, and the share of them that fails. */
const FAULTS = {
  'every sync fails': [/^sync/, 'EIO', 1],
  'syncs of the log fail': [/^sync .*wal/, 'EIO', 1],
  'writes to segment files fail': [/^write .*segments/, 'EIO', 1],
  'the file system is read-only': [/^(?!open)/, 'EROFS', 1],
  'no file can be opened': [/^(open|syncDirectory)/, 'EMFILE', 1],
  'some steps fail': [/./, 'EIO', 0.2],
};

/**
 * The real segment store on a disk that returns errors and then recovers. No acknowledged record may be lost, also if a
 * restart and a power cut follow, and appends must resume without a restart.
 */
export class IoErrorWorld {
  readonly trace = [];
  readonly #violations = [];
  readonly #clock = new VirtualClock();
  readonly #random;
  readonly #fault;
  readonly #config;
  readonly #holdsCopies;
  /** The acknowledged batches of each segment. */
  readonly #segments = new Map();
  #disk = new CachedDisk();
  #process;
  #walEnd;
  #lastId = 0;
  #epoch = 1;

  constructor(seed) {
    const faults = Object.entries(FAULTS);
    this.#random = new SeededRandom(seed);
    this.#fault = faults[seed % faults.length];
    this.#holdsCopies = seed % 11 < 4;
    this.#config = {
      writeBackBytes: 4096,
      tailBytes: this.#pick([16_384, 2 ** 20]),
      checkpointBytes: this.#pick([32_768, 2 ** 30]),
      maxOpenFiles: this.#pick([2, 16]),
    };
  }

  /** @returns the violations */
  async run() {
    await loadFileSystem(this.#disk.fs.worker.module);
    let isDone = false;
    void this.#scenario()
      .catch((error) => this.#violations.push(`${error.stack}`))
      .then(() => {
        isDone = true;
      });
    while (!isDone && this.#clock.monotonic() < 600_000) await this.#clock.advance(20);
    return isDone ? this.#violations : ['the run hangs'];
  }

  async #scenario() {
    const [name, [steps, code, share]] = this.#fault;
    await this.#start();
    for (let round = 0; round < ROUNDS; round++) {
      await this.#pause(this.#random.next() * 2000);
      this.#say(name);
      this.#disk.fault = (step) => (steps.test(step) && this.#random.next() < share ? code : undefined);
      await this.#pause(this.#random.next() * this.#pick([500, 20_000]));
      const files = [...this.#disk.cache.files.keys()].filter((path) => path.endsWith('.wal')).length;
      if (files > MAX_WAL_FILES && share === 1) throw new Error(`the log has ${files} files`);
      this.#say('the disk recovers');
      this.#disk.fault = () => undefined;
      if (this.#random.next() < 0.3) await this.#restart('kill');
      await this.#expectService();
      if (this.#random.next() < 0.5) await this.#restart('power cut');
    }
    await this.#restart('power cut');
    this.#process.isOver = true;
    await this.#pause(1000);
    await Promise.all([...this.#segments].map(([id, batches]) => this.#verify(id, batches)));
    await this.#process.engine.close();
  }

  async #start() {
    const context = { fs: this.#disk.fs, trackWalEnd: (read) => (this.#walEnd = read) };
    const options = { clock: this.#clock, config: this.#config, holdsCopies: this.#holdsCopies, context };
    this.#process = { ...(await openInMemory(this.#disk.cache, options)), served: new Set(), isOver: false };
    for (let shard = 0; shard < SHARDS; shard++) void this.#produce(this.#process, shard);
  }

  async #restart(event) {
    if (this.#holdsCopies) {
      this.#say('checkpoints fail, so that the next process finds footers of segments in its log');
      this.#disk.fault = (step) => (step.includes('checkpoint') ? 'EIO' : undefined);
      await this.#pause(this.#random.next() * 8000);
    }
    this.#say(event);
    this.#process.isOver = true;
    const walEnd = this.#walEnd();
    this.#disk = this.#disk.after(event);
    this.#process.engine.close().catch(() => {}); // frees its memory; it can no longer write
    await this.#start();
    // the node would take this for a restored disk, and leave an offset gap
    if (this.#walEnd() < walEnd) throw new Error(`the log's durable end fell from ${walEnd} to ${this.#walEnd()}`);
  }

  /** Like core, recovers a segment whose writer has failed, and continues in a new one. */
  async #produce(process, shard) {
    const { engine } = process;
    for (let failed: string | undefined; !process.isOver; await this.#pause(200))
      try {
        if (failed !== undefined) await engine.recover(failed, { epoch: ++this.#epoch });
        failed = undefined;
        const id = `s${++this.#lastId}`;
        const writer = await engine.create(id, { base: 0, epoch: 1, config: {}, state: Buffer.alloc(0) });
        const batches = [];
        this.#segments.set(id, batches);
        for (failed = id; !process.isOver; await this.#pause(this.#random.next() * 200)) {
          const next = batch(batches.length, this.#pick([100, 3000, 9000]));
          await writer.ready(next.length);
          await writer.append([next], { base: batches.length });
          batches.push(next);
          process.served.add(shard);
          if (this.#holdsCopies && this.#random.next() < 0.2) break;
        }
      } catch (error) {
        this.#say(`shard ${shard}: ${error.message}`);
      }
  }

  async #expectService() {
    const { served, health } = this.#process;
    served.clear();
    for (let waitedMs = 0; served.size < SHARDS || health.at(-1)?.status === 'failed'; waitedMs += 100) {
      if (waitedMs >= RECOVERY_MS) throw new Error(`${served.size} shards are served: ${health.at(-1)?.detail}`);
      await this.#pause(100);
    }
    if (health.some(({ needsRestart }) => needsRestart)) throw new Error('a disk error has made /livez fail');
  }

  async #verify(id, batches) {
    const { engine } = this.#process;
    const { end } = await engine.recover(id, { epoch: ++this.#epoch });
    if (end < batches.length) throw new Error(`${id} ends at ${end}, but ${batches.length} was acknowledged`);
    const reader = await engine.openReader(id);
    for (const [offset, expected] of batches.entries())
      if (!expected.equals((await reader.read(offset, { maxBytes: 1 })).bytes))
        throw new Error(`offset ${offset} of ${id} has changed`);
  }

  #pause(ms) {
    return sleep({ clock: this.#clock }, ms);
  }

  #pick(items) {
    return items[Math.floor(this.#random.next() * items.length)];
  }

  #say(what) {
    this.trace.push(`${String(Math.round(this.#clock.monotonic())).padStart(6)} ${what}`);
  }
}
