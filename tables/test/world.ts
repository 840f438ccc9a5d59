/** Tables on real storage, with a virtual clock, stores in memory, and JSON in place of Parquet. */
import { decodeRecords, encodeBatch, noopMetrics, silentLogger } from '@robustmq/core';
import { SeededRandom, VirtualClock } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import memoryEngine from '@robustmq/engine-memory';
import { onTestFinished } from 'vitest';
import { openInstanceOf, openNode } from '../../core/test/storage/harness.ts';
import { dayOf } from '../src/days.ts';
import { decodeManifest } from '../src/iceberg/manifest.ts';
import { decodeManifestList } from '../src/iceberg/manifest-list.ts';
import { NodeTables } from '../src/node-tables.ts';
import { recordsByDay, splitIntoRuns } from '../src/parquet/runs.ts';

export const GRACE_MS = 60_000;

export class MemoryStore {
  url = 's3://lake';
  readerConfig = {};
  files = new Map();
  requests = 0;
  /** Runs before each request, and may throw or wait. */
  before = (_kind, _name) => {};

  put(name, bytes) {
    return this.#request('put', name, () => void this.files.set(name, Buffer.from(bytes)));
  }

  get(name) {
    return this.#request('get', name, () => this.files.get(name));
  }

  delete(name) {
    return this.#request('delete', name, () => void this.files.delete(name));
  }

  list(folder) {
    return this.#request('list', folder, () => [...new Set(this.names(folder).map((name) => name.split('/')[0]))]);
  }

  names(folder) {
    return [...this.files.keys()].filter((name) => name.startsWith(folder)).map((name) => name.slice(folder.length));
  }

  /** What a reader without a catalog finds. */
  metadata(folder) {
    const version = this.files.get(`${folder}/metadata/version-hint.text`);
    return version && JSON.parse(this.files.get(`${folder}/metadata/v${version}.metadata.json`));
  }

  /** The current snapshot of a table whose topic was created again. */
  keptSnapshot(folder) {
    return JSON.parse(this.files.get(`${folder}/metadata/kept.metadata.json`)).snapshots.at(-1);
  }

  /** The files of a snapshot, by default the current one. */
  plan(folder, snapshot = this.metadata(folder).snapshots.at(-1)) {
    const list = snapshot['manifest-list'].replace('file://', '').slice(`${this.url}/${folder}/`.length);
    const manifests = decodeManifestList(this.files.get(`${folder}/${list}`), list);
    const files = manifests.flatMap(({ path }) => decodeManifest(this.files.get(`${folder}/${path}`), path));
    return { list, manifests, files };
  }

  /** In order of shard and offset. */
  values(folder, snapshot = undefined) {
    return this.plan(folder, snapshot)
      .files.flatMap(({ path }) => JSON.parse(this.files.get(`${folder}/${path}`)))
      .sort((a, b) => a.shard - b.shard || a.offset - b.offset)
      .map(({ value }) => value);
  }

  /** The data files and manifests that the current snapshot does not use. */
  unused(folder, snapshot = undefined) {
    const { list, manifests, files } = this.plan(folder, snapshot);
    const used = new Set([list, list.replace('-changes', ''), ...[...manifests, ...files].map(({ path }) => path)]);
    const names = this.names(`${folder}/`);
    // one history file is in use
    used.add(names.find((name) => name.endsWith('-history.avro')));
    return names.filter((name) => /\.(avro|parquet|spill)$/.test(name) && !used.has(name));
  }

  async #request(kind, name, apply) {
    this.requests++;
    await this.before(kind, name);
    return apply();
  }
}

/** Records of more than `maxDays` count as scattered. */
export function jsonEncoder(maxRows = Number.POSITIVE_INFINITY, maxDays = 32) {
  const recordsOf = (shards) =>
    shards.flatMap(({ shard, batches, from }) =>
      batches
        .flatMap((batch) => decodeRecords(batch))
        .filter(({ offset }) => offset >= from)
        .map((record) => ({ ...record, shard })),
    );
  return {
    async encode({ shards, runs, skip, columns }) {
      const rows = Array.from(
        shards ? recordsOf(shards) : recordsByDay(runs, skip),
        ({ shard, offset, timestamp, value }) => ({ shard, offset, timestamp, value: `${Buffer.from(value)}` }),
      );
      const days = Map.groupBy(rows.slice(0, maxRows), ({ timestamp }) => dayOf(timestamp));
      const isScattered = shards && days.size > maxDays;
      return { files: [...days.values()].map(fileOf), columns, undecoded: 0, stoppedAt: rows[maxRows], isScattered };
    },
    split: async (shards) => splitIntoRuns(recordsOf(shards), 50 * maxRows),
    merge: async (files) => fileOf(files.flatMap((file) => JSON.parse(file))),
    async truncate(file, _columns, ends) {
      const rows = JSON.parse(file).filter(({ shard, offset }) => offset < ends[shard]);
      return rows.length > 0 ? fileOf(rows) : undefined;
    },
    close: async () => {},
  };
}

export async function openWorld(seed = 1, defaults = {}) {
  const [clock, random] = [new VirtualClock(), new SeededRandom(seed)];
  const meta = new MemoryMeta();
  const engine = await openInstanceOf(memoryEngine, 'memory', meta, undefined, clock);
  const { storage } = await openNode({ clock, random, meta, defaults, engines: new Map([['memory', engine]]) });
  onTestFinished(() => storage.close());
  const store = new MemoryStore();
  return {
    clock,
    random,
    storage,
    meta,
    store,
    async start(options = {}) {
      const tables = await NodeTables.open({
        nodeId: 1,
        storage,
        meta,
        stores: async () => store,
        encoder: jsonEncoder(),
        chunkBytes: 2 ** 20,
        graceMs: GRACE_MS,
        maxSnapshots: 250,
        clock,
        random,
        logger: silentLogger,
        metrics: noopMetrics,
        ...options,
      });
      onTestFinished(() => Promise.all([tables.close(), clock.advance(1000)]));
      return tables;
    },
    create: (name, overrides = {}) =>
      storage.createTopic(name, { overrides: { table: { every: 1000 }, ...overrides } }),
    append(name, values, { shard = 0, timestamp = Math.floor(clock.wall()), timestamps = undefined, ...options } = {}) {
      const records = values.map((value, at) => ({
        timestamp: timestamps?.[at] ?? timestamp,
        key: null,
        value: Buffer.from(value),
      }));
      return storage.shard(storage.topic(name), shard).append([encodeBatch(records, options)]);
    },
  };
}

function fileOf(rows) {
  const content = Buffer.from(JSON.stringify(rows));
  const bounds = (key) => [Math.min, Math.max].map((pick) => pick(...rows.map((row) => row[key])));
  const ranges = { shards: bounds('shard'), offsets: bounds('offset'), timestamps: bounds('timestamp') };
  const counts = [{ id: 1, values: rows.length, nulls: 0 }];
  return {
    content,
    counts,
    stats: { day: dayOf(rows[0].timestamp), rows: rows.length, bytes: content.length, ...ranges },
  };
}

/** The offsets of a table by reason. */
export async function countsOf(tables, { id } = tables.list()[0]) {
  const { offsets, rows, skipped } = await tables.describe(id);
  return { offsets, rows, ...Object.fromEntries(skipped.map(({ reason, count }) => [reason, count])) };
}
