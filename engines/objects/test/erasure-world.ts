/** Core and the object engine on the virtual clock, with the server's default settings. */

import {
  decodeRecords,
  defineEngine,
  ENGINE_API_VERSION,
  forEachBatch,
  noopMetrics,
  openInstance,
  openStorage,
  silentLogger,
} from '@robustmq/core';
import { archivedBatches, readManifest } from '@robustmq/core/internal/archive';
import { SeededRandom, VirtualClock } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import { advanceUntil } from '../../../core/test/advance-until.ts';
import { durableMemoryEngine } from '../../../core/test/storage/durable-memory-engine.ts';
import { batch, DEFAULTS, readAll } from '../../../core/test/storage/harness.ts';
import { openObjectArchive } from '../src/archive.ts';
import { openObjects } from '../src/open.ts';
import { MAX_BATCH_BYTES, OBJECT_PROPERTIES } from '../src/settings.ts';
import { backendOf, fileBackendOf } from './support/backend.ts';
import { Bucket } from './support/bucket.ts';
import { MemoryFiles } from './support/memory-files.ts';
import { MemoryStore } from './support/memory-store.ts';
import { settingsOf } from './support/settings.ts';

export const MINUTE = 60_000;
export const HOUR = 60 * MINUTE;
export const DAY = 24 * HOUR;

/** Skips idle time: core's checks that run every second, and that erasure does not depend on, run less often. */
class IdleClock extends VirtualClock {
  override timer(delayMs, run) {
    return super.timer(delayMs === 1000 ? 5 * MINUTE : delayMs, run);
  }
}

export class ErasureWorld {
  readonly clock = new IdleClock();
  readonly random = new SeededRandom(1);
  readonly bucket = new Bucket({ clock: this.clock, random: this.random });
  readonly meta = new MemoryMeta();
  /** Objects that were deleted although the newest manifest named them. */
  readonly deletedTooEarly: string[] = [];
  storage;
  cold;
  /** Chooses the outcome of a request to the store. */
  interfere;
  #local;
  readonly #kind;

  constructor(kind: 'objects' | 'files') {
    this.#kind = kind;
    const remove = this.bucket.delete.bind(this.bucket);
    this.bucket.delete = (key) => {
      const newest = [...this.bucket.objects.keys()].filter((name) => name.includes('/manifest/')).sort();
      const manifest = Buffer.from(this.bucket.objects.get(newest.at(-1))?.bytes ?? []);
      if (manifest.includes(`"${key.slice(key.indexOf('/') + 1)}"`)) this.deletedTooEarly.push(key);
      remove(key);
    };
  }

  async start() {
    const { clock, random, meta } = this;
    const common = { clock, random, meta, logger: silentLogger, metrics: noopMetrics };
    const open = (definition, instance, config) =>
      this.run(
        openInstance(definition, {
          ...common,
          instance,
          config,
          dir: '/nowhere',
          signal: new AbortController().signal,
        }),
      );
    const definition = defineEngine({
      apiVersion: ENGINE_API_VERSION,
      name: 'objects',
      version: '0.0.0',
      capabilities: { durability: 'object-store', placement: 'cluster', append: true, maxBatchBytes: MAX_BATCH_BYTES },
      configSchema: { type: 'object', additionalProperties: false, properties: OBJECT_PROPERTIES },
      open: (ctx) => openObjects(ctx, this.#backend()),
    });
    this.#local ??= await open(durableMemoryEngine(), 'local', { limitBytes: 2 ** 26 });
    this.cold = await open(definition, 'cold', settingsOf());
    const defaults = { ...DEFAULTS, engine: 'cold', segment: { bytes: 2 ** 27, ms: DAY } };
    this.storage = await this.run(
      openStorage({
        ...common,
        nodeId: 1,
        engines: new Map([this.#local, this.cold].map((instance) => [instance.name, instance])),
        policy: { rules: [], defaults, autoCreate: false },
        tuning: { maintenanceIntervalMs: 30_000 },
        busy: () => 0,
      }),
    );
    return this;
  }

  /** Without `drain`, nothing is sealed, as in a crash. */
  async restart({ drain = false } = {}) {
    if (drain) await this.run(this.storage.drain());
    await this.stop();
    await this.start();
  }

  async stop() {
    await this.run(Promise.all([this.storage.close(), this.cold.close()]));
  }

  run(promise) {
    return advanceUntil(this.clock, promise, 20);
  }

  async create(topics) {
    for (const [name, overrides] of Object.entries(topics))
      await this.run(this.storage.createTopic(name, { overrides }));
  }

  shard(topic) {
    return this.storage.shard(this.storage.topic(topic), 0);
  }

  /** Appends one batch to each topic at the same time, so that they share objects. */
  append(values, producer?) {
    const appends = Object.entries(values).map(([topic, some]) => this.shard(topic).append([batch(some, producer)]));
    return this.run(Promise.all(appends));
  }

  read(topic) {
    return this.run(readAll(this.shard(topic)));
  }

  /** The keys of the objects that contain all of these texts. */
  holding(...texts: string[]) {
    const holds = ({ bytes }) => texts.every((text) => Buffer.from(bytes).includes(text));
    return [...this.bucket.objects].filter(([, object]) => holds(object)).map(([key]) => key);
  }

  pending() {
    return this.run(this.cold.engine.erasure.pending());
  }

  /** Reads a topic from the store alone. */
  archived(name) {
    const { clock, random } = this;
    const ctx = { config: settingsOf(), clock, random, logger: silentLogger, signal: new AbortController().signal };
    const read = async () => {
      const archive = await openObjectArchive(ctx, this.#backend());
      const [{ segments, logStart }] = (await readManifest(archive)).topics.find((one) => one.name === name).shards;
      const records = [];
      for await (const chunk of archivedBatches(archive, segments, logStart))
        forEachBatch(chunk, ({ bytes }, at) => void records.push(...decodeRecords(chunk.subarray(at, at + bytes))));
      await archive.close();
      return records.map(({ offset, value }) => `${offset}:${Buffer.from(value)}`);
    };
    return this.run(read());
  }

  #backend() {
    const interfere = (request, key) => this.interfere?.(request, key);
    const options = { bucket: this.bucket, clock: this.clock, random: new SeededRandom(2), interfere };
    return this.#kind === 'files'
      ? fileBackendOf(new MemoryFiles(options), 2 ** 27)
      : backendOf(new MemoryStore(options));
  }
}
