import { noopMetrics, silentLogger } from '@robustmq/core';
import { readManifest, restoreArchive } from '@robustmq/core/internal/archive';
import { SeededRandom, VirtualClock } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import memoryEngine from '@robustmq/engine-memory';
import { segmentsIn } from '../../src/archive/join-tiers.ts';
import { decodeDocument } from '../../src/archive/manifest.ts';
import { ManifestLedger } from '../../src/archive/manifest-ledger.ts';
import { Manifests } from '../../src/archive/manifests.ts';
import { headCodec, headKey, NEW_HEAD, segmentCodec, segmentId, segmentKey } from '../../src/chain/chain.ts';
import { Loop } from '../../src/runtime/async/loop.ts';
import { DEFAULTS, engineInfos } from '../storage/harness.ts';

export const WITHIN = 60_000;
const ROUND = WITHIN / 2;
const SHARDS = [0, 1];
const archive = { to: 'lake', after: 600_000, within: WITHIN, keepLocal: 0 };
const TOPICS = [
  { name: 'fast', id: 'fast', shards: SHARDS.length, origins: {}, settings: { ...DEFAULTS, engine: 'disk', archive } },
  { name: 'direct', id: 'direct', shards: 1, origins: {}, settings: { ...DEFAULTS, engine: 'lake' } },
];

/**
 * Real manifest writers on a virtual clock. The shards' owners are simulated: each round moves one offset of each shard
 * of `fast` to the store, and every fourth round merges them.
 */
export class RoundsWorld {
  readonly clock = new VirtualClock(1000 * WITHIN);
  readonly meta = new MemoryMeta();
  readonly random = new SeededRandom(1);
  readonly documents = new Map();
  /** The rows of all chains, with the revision of their last change. */
  readonly rows = new Map();
  /** The kind of each document, in the order of writing. */
  readonly puts = [];
  /** The offset up to which segments have moved, and up to which their sources have been deleted. */
  moved = 0;
  freed = 0;
  controller;
  /** Awaited before and after each effect of a writer. */
  step = (_name, _subject?): unknown => undefined;
  #seq = 1;

  readonly reader = {
    cluster: 'c',
    manifests: async () => [...this.documents.keys()].sort((a, b) => a - b),
    readManifest: async (number) => this.documents.get(number) ?? Promise.reject(new Error(`no document ${number}`)),
    objectOf: ({ id }) => id,
    objects: () => [...this.rows.keys()].map((name) => ({ name, bytes: 1, putAt: 0 })),
    openReader: async ({ id }) => {
      if (!this.rows.has(id)) throw new Error(`${id} is listed, but was deleted`);
      const [{ row }, bytes] = [this.rows.get(id), new Uint8Array(0)];
      return { offsets: () => row, state: () => bytes, read: () => ({ bytes, next: row.end }), close() {} };
    },
    adopt: async () => ({ incarnation: 'i' }),
  };

  /** The first writer is the controller. One that loses the role stops for good at its next step. */
  async start(options = {}) {
    const { clock, meta, random } = this;
    const stepped =
      (name, effect) =>
      async (...args) => {
        const pass = async (when) => {
          await this.step(when, args[0]);
          if (this.controller !== writer) await new Promise(() => {});
        };
        await pass(name);
        const result = await effect(...args);
        await pass(`after ${name}`);
        return result;
      };
    const shelf = {
      place: async (id) => {
        await this.step('place', id);
        return { id };
      },
      putManifest: stepped('put', (number, bytes) => {
        const { kind, follows } = decodeDocument(bytes, number);
        this.puts.push(follows === undefined ? kind : 'additions');
        this.documents.set(number, bytes);
      }),
      deleteManifest: stepped('delete', (number) => this.documents.delete(number)),
    };
    const writer = new Manifests({
      engines: new Map([['lake', { name: 'lake', engine: { shelf } }]]),
      table: { all: () => TOPICS, byId: (id) => ({ topic: TOPICS.find((t) => t.id === id) }), listen: () => () => {} },
      cluster: 'c',
      meta: {
        get: meta.get.bind(meta),
        list: meta.list.bind(meta),
        watch: meta.watch.bind(meta),
        commit: stepped('commit', meta.commit.bind(meta)),
      },
      clock,
      random,
      logger: silentLogger,
      metrics: noopMetrics,
      intervalMs: 60_000,
      wake: () => loop.run(),
      pause: () => this.sleep(1000),
      ...options,
    });
    const round = async () => (this.controller === writer ? writer.round('lake') : writer.standBy('lake'));
    const loop = new Loop({ name: 'manifests', intervalMs: 30_000, clock, logger: silentLogger, round });
    this.controller ??= writer;
    await writer.start(new AbortController().signal);
    loop.run();
    await clock.advance(0);
    return writer;
  }

  sleep(ms) {
    return new Promise((resolve) => this.clock.timer(ms, resolve));
  }

  /** One round, at whose end its oldest record is `within` old. @param movesAt when each shard's move is committed */
  async round(movesAt = [2000, 12_000]) {
    const startedAt = this.clock.wall();
    const until = async (ms) => {
      await this.clock.advance(0);
      await this.clock.advance(startedAt + ms - this.clock.wall());
      await this.#sweep();
    };
    const range = { base: this.moved, end: ++this.moved };
    for (const shard of SHARDS) {
      await until(movesAt[shard]);
      const source = { instance: 'disk', state: 'DELETING', movedTo: 'lake', firstAppendTs: startedAt - ROUND + 1 };
      await this.put('fast', shard, { ...range, ...source }, { ...range, archived: true });
      if (this.moved % 4 === 0) await this.#merge(shard);
    }
    await until(ROUND);
  }

  /** Commits segment rows, by default new and sealed ones in the store. */
  async put(topic, shard, ...changes) {
    const rows = changes.map(({ seq = this.#seq++, ...change }) => {
      const sizes = { epoch: 1, bytes: 1, minTs: 0, maxTs: 0, appendMaxTs: this.clock.wall(), crc: 0 };
      const id = segmentId(topic, shard, seq);
      return { seq, id, instance: 'lake', incarnation: 'i', state: 'SEALED', ...sizes, ...change };
    });
    const head = { key: headKey(topic, shard), value: headCodec.encode({ ...NEW_HEAD, nextSeq: this.#seq }) };
    const puts = rows.map((row) => ({ key: segmentKey(topic, shard, row.seq), value: segmentCodec.encode(row) }));
    const { revision } = await this.meta.commit({ id: this.random.uuid(), puts: [head, ...puts] });
    for (const row of rows) this.rows.set(row.id, { topic, shard, row, revision });
    return rows;
  }

  /** Restores from the store alone. @returns the offset up to which all shards of `fast` are whole */
  async restorable() {
    if (!this.puts.some((kind) => kind !== 'page')) return 0;
    const { reader, clock, random } = this;
    const manifest = await readManifest(reader);
    const target = {
      meta: new MemoryMeta(),
      instance: 'lake',
      engines: engineInfos({ disk: memoryEngine, lake: memoryEngine }),
    };
    const { topics } = await restoreArchive({ ...target, reader, manifest, clock, random });
    const { shards } = topics.find(({ name }) => name === 'fast');
    return Math.min(...shards.map(({ logStart, holes }) => (logStart === 0 ? holes[0].base : 0)));
  }

  /** The deleted segments that a reader which ignores additions would look for. */
  async missingForOlderReaders() {
    const isFull = (number) => decodeDocument(this.documents.get(number), number).kind === 'manifest';
    const number = (await this.reader.manifests()).findLast(isFull);
    return segmentsIn(await readManifest(this.reader, number)).filter(({ id }) => !this.rows.has(id));
  }

  async #merge(shard) {
    const base = this.moved - 4;
    const sources = [...this.rows.values()]
      .filter((one) => one.shard === shard && one.row.archived && one.row.base >= base)
      .map(({ row }) => ({ ...row, state: 'DELETING' }));
    await this.put('fast', shard, ...sources, { base, end: this.moved, archived: true });
  }

  async #sweep() {
    const { movesUpTo = 0 } = (await ManifestLedger.read({ meta: this.meta, instance: 'lake' })).row;
    for (const { topic, shard, row, revision } of this.rows.values()) {
      if (row.state !== 'DELETING' || !(row.movedTo ? revision <= movesUpTo : this.controller.mayDelete(row))) continue;
      if (row.movedTo && shard === SHARDS.at(-1)) this.freed = row.end;
      this.rows.delete(row.id);
      await this.meta.commit({ id: this.random.uuid(), deletes: [segmentKey(topic, shard, row.seq)] });
    }
  }
}
