import { crc32c } from '@node-rs/crc32';
import {
  type EngineDefinition,
  type Meta,
  type MetaCommitResult,
  type MetaMutation,
  type SegmentWriter,
  type StorageEngine,
  StorageError,
} from '@robustmq/core';
import { lagFrom } from '@robustmq/core/internal/broker';
import type { EngineInstance } from '@robustmq/core/internal/engine';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import memoryEngine from '@robustmq/engine-memory';
import { afterEach, describe, expect, it } from 'vitest';
import { batch, type Node, openInstanceOf, openMemoryInstance, openNode, readAll, shardOf } from './harness.ts';

const nodes: Node[] = [];
afterEach(async () => {
  for (const node of nodes.splice(0)) await node.close();
});

async function node(options: Parameters<typeof openNode>[0] = {}): Promise<Node> {
  const opened = await openNode(options);
  nodes.push(opened);
  return opened;
}

/** The outcome to inject into a segment's next append. */
type InjectedOutcome = 'fine' | 'applied, reply lost' | 'not applied' | 'disk full' | 'must roll';

/** The memory engine with fault injection for each append and recovery. */
async function flakyInstance(
  meta: Meta,
  nextOutcome: () => InjectedOutcome,
  recovers: () => boolean = () => true,
): Promise<EngineInstance> {
  const definition: EngineDefinition = {
    ...(memoryEngine as EngineDefinition),
    open: async (ctx) => flakyEngine(await (memoryEngine as EngineDefinition).open(ctx), nextOutcome, recovers),
  };
  return openInstanceOf(definition, 'memory', meta);
}

/** The memory engine with its writers wrapped. */
function wrappedInstance(meta: Meta, wrap: (writer: SegmentWriter) => SegmentWriter): Promise<EngineInstance> {
  const open: EngineDefinition['open'] = async (ctx) => {
    const engine = await (memoryEngine as EngineDefinition).open(ctx);
    return {
      ...flakyEngine(
        engine,
        () => 'fine',
        () => true,
      ),
      create: async (id, options) => wrap(await engine.create(id, options)),
    };
  };
  return openInstanceOf({ ...(memoryEngine as EngineDefinition), open }, 'memory', meta);
}

/** The writer's methods, as an object that can be spread. */
function boundMethods(writer: SegmentWriter): SegmentWriter {
  return flakyWriter(writer, () => 'fine');
}

function flakyEngine(
  engine: StorageEngine,
  nextOutcome: () => InjectedOutcome,
  recovers: () => boolean,
): StorageEngine {
  return {
    incarnation: engine.incarnation,
    create: async (id, options) => flakyWriter(await engine.create(id, options), nextOutcome),
    recover: async (id, options) => {
      if (!recovers()) throw new StorageError('IO_ERROR', 'the disk does not answer', { retryable: true });
      return engine.recover(id, options);
    },
    ingest: (id, options, batches) => engine.ingest(id, options, batches),
    openReader: (id) => engine.openReader(id),
    delete: (id) => engine.delete(id),
    list: (options) => engine.list(options),
    close: () => engine.close(),
  };
}

function flakyWriter(writer: SegmentWriter, nextOutcome: () => InjectedOutcome): SegmentWriter {
  let failed = false;
  const failure = () => new StorageError('WRITER_FAILED', 'the connection broke');
  return {
    offsets: () => writer.offsets(),
    state: () => writer.state(),
    read: (from, options) => writer.read(from, options),
    offsetForTimestamp: (timestamp) => writer.offsetForTimestamp(timestamp),
    close: () => writer.close(),
    ready: (bytes) => writer.ready(bytes),
    flush: () => writer.flush(),
    seal: () => (failed ? Promise.reject(failure()) : writer.seal()),
    append: async (batches, options) => {
      if (failed) throw failure();
      const what = nextOutcome();
      if (what === 'disk full') throw new StorageError('DISK_FULL', 'no room');
      if (what === 'must roll') throw new StorageError('SEGMENT_MUST_ROLL', 'another segment, please');
      if (what === 'not applied') {
        failed = true;
        throw failure();
      }
      const result = await writer.append(batches, options);
      if (what === 'applied, reply lost') {
        failed = true;
        throw failure();
      }
      return result;
    },
  };
}

describe('Shard with a failing writer', () => {
  it('resends exactly the appends that were not applied, under random failures', async () => {
    for (let seed = 1; seed <= 40; seed++) {
      const random = new SeededRandom(seed);
      const meta = new MemoryMeta();
      const nextOutcome = (): InjectedOutcome => {
        const roll = random.next();
        if (roll < 0.1) return 'applied, reply lost';
        if (roll < 0.2) return 'not applied';
        return roll < 0.3 ? 'must roll' : 'fine';
      };
      const engines = new Map([['memory', await flakyInstance(meta, nextOutcome)]]);
      const { storage } = await node({ meta, engines });
      const shard = await shardOf(storage, 't');
      const appends = Array.from({ length: 60 }, (_, i) => shard.append([batch([`${i}`], { id: 1, sequence: i })]));
      const results = await Promise.all(appends);
      expect(
        results.map((r) => r.base),
        `seed ${seed}`,
      ).toEqual(Array.from({ length: 60 }, (_, i) => i));
      expect(await readAll(shard), `seed ${seed}`).toEqual(Array.from({ length: 60 }, (_, i) => `${i}:${i}`));
    }
  });

  it('rejects with DISK_FULL and continues without an offset gap once there is space', async () => {
    const meta = new MemoryMeta();
    let full = false;
    const engines = new Map([['memory', await flakyInstance(meta, () => (full ? 'disk full' : 'fine'))]]);
    const { storage } = await node({ meta, engines });
    const shard = await shardOf(storage, 't');
    await shard.append([batch(['a'])]);
    full = true;
    const refused = await Promise.allSettled([shard.append([batch(['b'])]), shard.append([batch(['c'])])]);
    for (const result of refused)
      expect(result).toMatchObject({ reason: { code: 'DISK_FULL', outcome: 'none', retryable: true } });
    full = false;
    expect(await shard.append([batch(['d'])])).toMatchObject({ base: 1 });
    expect(await readAll(shard)).toEqual(['0:a', '1:d']);
  });

  it('holds an append while its segment cannot be recovered, then times out with outcome unknown', async () => {
    const meta = new MemoryMeta();
    let broken = true;
    let outcomes: InjectedOutcome[] = ['fine', 'applied, reply lost'];
    const engines = new Map([
      [
        'memory',
        await flakyInstance(
          meta,
          () => outcomes.shift() ?? 'fine',
          () => !broken,
        ),
      ],
    ]);
    const { storage } = await node({ meta, engines, tuning: { recoverTimeoutMs: 300 } });
    const shard = await shardOf(storage, 't');
    await shard.append([batch(['a'])]);
    await expect(shard.append([batch(['b'])])).rejects.toMatchObject({ code: 'TIMEOUT', outcome: 'unknown' });
    expect(storage.status().ready).toBe(false);
    const owned = shard.own().then(() => readAll(shard));
    const waiting = shard.append([batch(['c'])]);
    broken = false;
    outcomes = [];
    expect(await waiting).toMatchObject({ base: 2 });
    // a read after `own()` sees every record ever appended
    expect((await owned).slice(0, 2)).toEqual(['0:a', '1:b']);
    expect(storage.status().ready).toBe(true);
    expect(await readAll(shard)).toEqual(['0:a', '1:b', '2:c']);
  });

  it('times out an append, and reports the cause, when every writer fails it although each recovery succeeds', async () => {
    const meta = new MemoryMeta();
    let refuses = false;
    const denied = (): Promise<never> =>
      new Promise((_, reject) =>
        setTimeout(
          () => reject(new StorageError('STORE_DENIED', 'not yours', { retryable: true, outcome: 'unknown' })),
          100,
        ),
      );
    const engines = new Map([
      [
        'memory',
        await wrappedInstance(meta, (writer) => {
          const inner = boundMethods(writer);
          return { ...inner, append: (base, batches) => (refuses ? denied() : inner.append(base, batches)) };
        }),
      ],
    ]);
    const { storage } = await node({ meta, engines, tuning: { recoverTimeoutMs: 300 } });
    const shard = await shardOf(storage, 't');
    await shard.append([batch(['a'])]);
    refuses = true;
    await expect(shard.append([batch(['b'])])).rejects.toMatchObject({
      code: 'TIMEOUT',
      outcome: 'none',
      cause: { code: 'STORE_DENIED' },
    });
    refuses = false;
    expect(await shard.append([batch(['c'])])).toMatchObject({ base: 1 });
    expect(await readAll(shard)).toEqual(['0:a', '1:c']);
  });

  it('continues after a loss that an operator accepted, and never reuses its offsets', async () => {
    const meta = new MemoryMeta();
    let outcomes: InjectedOutcome[] = ['fine', 'not applied'];
    const lost = () => new StorageError('CORRUPT', 'a proven batch is damaged');
    let damaged = true;
    const recovers = () => {
      if (damaged) throw lost();
      return true;
    };
    const engines = new Map([['memory', await flakyInstance(meta, () => outcomes.shift() ?? 'fine', recovers)]]);
    const { storage } = await node({ meta, engines });
    const shard = await shardOf(storage, 't');
    await shard.append([batch(['a'])]);
    await expect(shard.append([batch(['b'])])).rejects.toMatchObject({ code: 'CORRUPT', outcome: 'unknown' });
    await expect(shard.append([batch(['c'])])).rejects.toMatchObject({ code: 'CORRUPT' });
    expect(storage.status().problems).toMatchObject([{ code: 'CORRUPT', where: 't/0' }]);
    outcomes = [];
    const gaps = await storage.acceptLosses('t');
    expect(gaps).toMatchObject([{ shard: 0, base: 0 }]);
    damaged = false;
    const after = await shard.append([batch(['d'])]);
    expect(after.base).toBe(gaps[0]?.end);
    expect(after.base).toBeGreaterThan(1);
    expect(await readAll(shard)).toEqual([`${after.base}:d`]);
    expect(storage.status().ready).toBe(true);
  });

  it.each([[['a']], [[]]])(
    'keeps the surviving records of a segment, %j, and leaves a gap for its tail',
    async (surviving) => {
      const meta = new MemoryMeta();
      const outcomes: InjectedOutcome[] = [...surviving.map((): InjectedOutcome => 'fine'), 'not applied'];
      const instance = await flakyInstance(meta, () => outcomes.shift() ?? 'fine');
      const recover = instance.engine.recover.bind(instance.engine);
      instance.engine.recover = async (id, options) => {
        if (!options.acceptLoss) throw new StorageError('SEGMENT_LOST', 'too few copies');
        return { ...(await recover(id, options)), mayBeShort: true };
      };
      const { storage } = await node({ meta, engines: new Map([['memory', instance]]) });
      const shard = await shardOf(storage, 't');
      for (const value of surviving) await shard.append([batch([value])]);
      await expect(shard.append([batch(['b'])])).rejects.toMatchObject({ code: 'SEGMENT_LOST' });
      const gaps = await storage.acceptLosses('t');
      const { base } = await shard.append([batch(['c'])]);
      expect(gaps).toEqual([{ shard: 0, base: surviving.length, end: base }]);
      expect(base).toBeGreaterThan(1000);
      expect(await readAll(shard)).toEqual([...surviving.map((value) => `0:${value}`), `${base}:c`]);
      for (const offsets of [await shard.offsets(), storage.offsetsInMemory(shard.topic, 0)])
        expect([0, 500, base, base + 1, base + 9].map((at) => lagFrom(at, offsets))).toEqual([
          surviving.length + 1,
          1,
          1,
          0,
          0,
        ]);
    },
  );

  it('recovers a writer that refuses credit, without starving the event loop if every new writer does too', async () => {
    const meta = new MemoryMeta();
    let broken = false;
    const refusal = () => Promise.reject(new StorageError('WRITER_FAILED', 'failed while nothing was in flight'));
    const engines = new Map([
      [
        'memory',
        await wrappedInstance(meta, (writer) => ({
          ...boundMethods(writer),
          ready: (n) => (broken ? refusal() : writer.ready(n)),
        })),
      ],
    ]);
    const { storage } = await node({ meta, engines });
    const shard = await shardOf(storage, 't');
    await shard.append([batch(['a'])]);
    broken = true;
    const waiting = shard.append([batch(['b'])]);
    // timers must still run: the retries must not form an endless chain of microtasks
    await new Promise((resolve) => setTimeout(resolve, 200));
    broken = false;
    expect(await waiting).toMatchObject({ base: 1 });
    expect(await readAll(shard)).toEqual(['0:a', '1:b']);
  });

  it("does not accept a producer's later batch as its first after an earlier batch was refused", async () => {
    const meta = new MemoryMeta();
    const outcomes: InjectedOutcome[] = ['fine', 'disk full'];
    const engines = new Map([['memory', await flakyInstance(meta, () => outcomes.shift() ?? 'fine')]]);
    const { storage } = await node({ meta, engines });
    const shard = await shardOf(storage, 't');
    await shard.append([batch(['warm'])]);
    await expect(shard.append([batch(['zero'], { id: 9, sequence: 0 })])).rejects.toMatchObject({ code: 'DISK_FULL' });
    await expect(shard.append([batch(['one'], { id: 9, sequence: 1 })])).rejects.toMatchObject({
      code: 'SEQUENCE_GAP',
    });
    expect(await shard.append([batch(['zero'], { id: 9, sequence: 0 })])).toMatchObject({ base: 1, duplicate: false });
    expect(await shard.append([batch(['one'], { id: 9, sequence: 1 })])).toMatchObject({ base: 2, duplicate: false });
    // a batch older than all remembered ones is not reported as a duplicate, because its result is no longer known
    for (let i = 2; i < 12; i++) await shard.append([batch([`${i}`], { id: 9, sequence: i })]);
    await expect(shard.append([batch(['zero'], { id: 9, sequence: 0 })])).rejects.toMatchObject({
      code: 'SEQUENCE_GAP',
    });
  });

  it('keeps order when an append is refused while later ones are in flight', async () => {
    for (let seed = 1; seed <= 30; seed++) {
      const random = new SeededRandom(seed);
      const meta = new MemoryMeta();
      const engines = new Map([
        ['memory', await flakyInstance(meta, () => (random.next() < 0.2 ? 'disk full' : 'fine'))],
      ]);
      const { storage } = await node({ meta, engines });
      const shard = await shardOf(storage, 't');
      const stored: string[] = [];
      const send = async (text: string): Promise<void> => {
        try {
          const { base } = await shard.append([batch([text])]);
          stored[base] = `${base}:${text}`;
        } catch (error) {
          expect(error, `seed ${seed}`).toMatchObject({ code: 'DISK_FULL', outcome: 'none' });
          await send(text);
        }
      };
      await Promise.all(Array.from({ length: 40 }, (_, i) => send(`${i}`)));
      expect(stored.length, `seed ${seed}`).toBe(40);
      expect(await readAll(shard), `seed ${seed}`).toEqual(stored);
    }
  });

  it('ends waits by timeout or abort while Meta is unavailable, and reports the problem', async () => {
    const inner = new MemoryMeta();
    let isUnavailable = false;
    const meta: Meta = {
      get: (key) => inner.get(key),
      list: (options) => inner.list(options),
      watch: (options) => inner.watch(options),
      commitEach: (mutations) => inner.commitEach(mutations),
      commit: (mutation) =>
        isUnavailable ? Promise.reject(new StorageError('META_UNAVAILABLE', 'nobody answers')) : inner.commit(mutation),
    };
    const { storage } = await node({ meta, tuning: { recoverTimeoutMs: 1500 } });
    const shard = await shardOf(storage, 't');
    isUnavailable = true;
    const abort = new AbortController();
    const aborted = shard.append([batch(['a'])], { signal: abort.signal });
    const timedOut = shard.append([batch(['b'])]);
    abort.abort();
    await expect(aborted).rejects.toMatchObject({ code: 'ABORTED', outcome: 'none' });
    await expect(timedOut).rejects.toMatchObject({ code: 'TIMEOUT', outcome: 'none' });
    await expect.poll(() => storage.status().problems).toMatchObject([{ code: 'META_UNAVAILABLE', where: 't/0' }]);
    isUnavailable = false;
    expect(await shard.append([batch(['c'])])).toMatchObject({ base: 0 });
    await expect.poll(() => storage.status().ready).toBe(true);
  });

  it('does not block an alter or a drain on a shard that needs operator action', async () => {
    const meta = new MemoryMeta();
    const outcomes: InjectedOutcome[] = ['fine', 'not applied'];
    const recovers = () => {
      throw new StorageError('CORRUPT', 'a proven batch is damaged');
    };
    const engines = new Map([
      ['memory', await flakyInstance(meta, () => outcomes.shift() ?? 'fine', recovers)],
      ['other', await openMemoryInstance('other', meta)],
    ]);
    const { storage } = await node({ meta, engines });
    const shard = await shardOf(storage, 't');
    await shard.append([batch(['a'])]);
    await expect(shard.append([batch(['b'])])).rejects.toMatchObject({ code: 'CORRUPT' });
    await expect(storage.alterTopic('t', { engine: 'other' })).rejects.toMatchObject({ code: 'CORRUPT' });
    await storage.drain();
  });

  it('hides records that the engine has committed until the shard commits them', async () => {
    const meta = new MemoryMeta();
    const outcomes: InjectedOutcome[] = ['fine', 'applied, reply lost'];
    let recovers = false;
    const engines = new Map([
      [
        'memory',
        await flakyInstance(
          meta,
          () => outcomes.shift() ?? 'fine',
          () => recovers,
        ),
      ],
    ]);
    const { storage } = await node({ meta, engines });
    const shard = await shardOf(storage, 't');
    await shard.append([batch(['a'])]);
    const outcomeUnknown = shard.append([batch(['b'])]);
    await new Promise((resolve) => setTimeout(resolve, 20));
    expect(await shard.read(0, { maxBytes: 10_000 })).toMatchObject({ next: 1, offsets: { committed: 1 } });
    recovers = true;
    expect(await outcomeUnknown).toMatchObject({ base: 1 });
    expect(await readAll(shard)).toEqual(['0:a', '1:b']);
  });

  it('rejects a tiny batch that claims a million records', async () => {
    const { storage } = await node();
    const shard = await shardOf(storage, 't');
    const forged = batch(['a']);
    const view = new DataView(forged.buffer, forged.byteOffset);
    view.setInt32(23, 999_999);
    view.setInt32(57, 1_000_000);
    view.setUint32(17, crc32c(forged.subarray(21)));
    await expect(shard.append([forged])).rejects.toMatchObject({ code: 'BATCH_INVALID' });
  });

  it('reads up to a damaged batch, reports it in the status, and turns it into a gap when the loss is accepted', async () => {
    const meta = new MemoryMeta();
    let damaged = false;
    const corrupt = (bytes: Uint8Array) => {
      const copy = Uint8Array.from(bytes);
      // the last record ends with its value and the number of its headers
      if (damaged && copy.at(-2) === 'c'.charCodeAt(0)) copy[copy.length - 1] ^= 1;
      return copy;
    };
    const open: EngineDefinition['open'] = async (ctx) => {
      const engine = await (memoryEngine as EngineDefinition).open(ctx);
      const openReader: StorageEngine['openReader'] = async (id) => {
        const reader = await engine.openReader(id);
        return {
          offsets: () => reader.offsets(),
          state: () => reader.state(),
          offsetForTimestamp: (timestamp) => reader.offsetForTimestamp(timestamp),
          close: () => reader.close(),
          read: async (from, options) => {
            const { bytes, next } = await reader.read(from, options);
            return { bytes: corrupt(bytes), next };
          },
        };
      };
      return {
        ...flakyEngine(
          engine,
          () => 'fine',
          () => true,
        ),
        openReader,
      };
    };
    const definition = { ...(memoryEngine as EngineDefinition), open };
    const engines = new Map([['memory', await openInstanceOf(definition, 'memory', meta)]]);
    // the first node seals its segment, so that the second reads it through `openReader`
    const first = await openNode({ meta, engines });
    const written = await shardOf(first.storage, 't');
    for (const value of ['a', 'b', 'c']) await written.append([batch([value])]);
    await first.storage.drain();
    await first.close();
    damaged = true;
    const { storage } = await node({ meta, engines });
    const shard = await shardOf(storage, 't');
    expect(await shard.read(0, { maxBytes: 10_000 })).toMatchObject({ next: 2 });
    await expect(shard.read(2, { maxBytes: 10_000 })).rejects.toMatchObject({ code: 'CORRUPT' });
    expect(storage.status().problems).toMatchObject([{ code: 'CORRUPT', where: 't/0' }]);
    expect(await storage.acceptLosses('t')).toMatchObject([{ shard: 0, base: 2, end: 3 }]);
    expect(await storage.acceptLosses('t')).toEqual([]);
    expect(storage.status().ready).toBe(true);
    damaged = false;
    expect(await shard.append([batch(['d'])])).toMatchObject({ base: 3 });
    expect(await readAll(shard)).toEqual(['0:a', '1:b', '3:d']);
  });

  it('aborts an append before admission, and only the wait after admission', async () => {
    const { storage } = await node();
    const shard = await shardOf(storage, 't');
    await expect(shard.append([batch(['a'])], { signal: AbortSignal.abort() })).rejects.toMatchObject({
      code: 'ABORTED',
      outcome: 'none',
    });
    const abort = new AbortController();
    const queued = shard.append([batch(['b'])], { signal: abort.signal });
    abort.abort();
    await expect(queued).rejects.toMatchObject({ code: 'ABORTED', outcome: 'none' });
    expect(await readAll(shard)).toEqual([]);
  });
});

/** Wraps Meta to delay every call and optionally lose commit responses. */
class SlowMeta implements Meta {
  readonly #inner: Meta;
  readonly #delayMs: number;
  readonly #losesReply: () => boolean;
  commits = 0;

  constructor(inner: Meta, delayMs: number, loses: () => boolean = () => false) {
    this.#inner = inner;
    this.#delayMs = delayMs;
    this.#losesReply = loses;
  }

  async get(key: string) {
    await this.#wait();
    return this.#inner.get(key);
  }

  async list(options: Parameters<Meta['list']>[0]) {
    await this.#wait();
    return this.#inner.list(options);
  }

  async commit(mutation: MetaMutation): Promise<MetaCommitResult> {
    this.commits++;
    await this.#wait();
    const result = await this.#inner.commit(mutation);
    if (this.#losesReply()) throw new StorageError('META_UNAVAILABLE', 'the reply was lost');
    return result;
  }

  async commitEach(mutations: readonly MetaMutation[]): Promise<MetaCommitResult[]> {
    await this.#wait();
    return this.#inner.commitEach(mutations);
  }

  watch(options: Parameters<Meta['watch']>[0]) {
    return this.#inner.watch(options);
  }

  #wait(): Promise<void> {
    return this.#delayMs === 0 ? Promise.resolve() : new Promise((resolve) => setTimeout(resolve, this.#delayMs));
  }
}

describe('Shard with a slow Meta', () => {
  it('makes the same number of Meta commits for ten times as many appends', async () => {
    const commits: number[] = [];
    for (const appends of [300, 3000]) {
      const meta = new SlowMeta(new MemoryMeta(), 200);
      const { storage } = await node({ meta });
      const shard = await shardOf(storage, 't');
      await shard.append([batch(['first'])]);
      const reading = shard.read(1, { maxBytes: 1000, maxWaitMs: 5000 });
      for (let i = 0; i < appends; i++) await shard.append([batch([`${i}`])]);
      expect((await reading).bytes).toBeGreaterThan(0);
      commits.push(meta.commits);
    }
    expect(commits[1]).toBe(commits[0]);
  });

  it('rolls without losing order while Meta is slow and loses replies', async () => {
    const random = new SeededRandom(11);
    const meta = new SlowMeta(new MemoryMeta(), 2, () => random.next() < 0.2);
    const { storage } = await node({ meta, defaults: { segment: { bytes: 16 * 1024, ms: 3_600_000 } } });
    // the caller is responsible for retrying topic creation
    const shard = await expect
      .poll(async () => shardOf(storage, 't').catch(() => undefined))
      .toBeDefined()
      .then(() => shardOf(storage, 't'));
    const value = 'x'.repeat(2000);
    const appends = Array.from({ length: 200 }, (_, i) => shard.append([batch([`${i}${value}`])]));
    const results = await Promise.all(appends);
    expect(results.map((r) => r.base)).toEqual(Array.from({ length: 200 }, (_, i) => i));
    expect(await readAll(shard)).toEqual(Array.from({ length: 200 }, (_, i) => `${i}:${i}${value}`));
  });
});
