import type { EngineInstance } from '../engine/instance.ts';
import type { ArchiveReader } from '../engine.ts';
import type { Meta } from '../meta/port.ts';
import { SCHEMA_HEAD } from '../recovery/schema-rows.ts';
import type { Clock, Timer } from '../runtime/world.ts';
import { instancesOf } from '../settings/tiers.ts';
import { unlessDamaged } from '../shard/read/readable.ts';
import type { Topic } from '../topic.ts';
import { Allowance } from './allowance.ts';
import { encodeSchemas, readSchemas } from './archived-schemas.ts';

interface SchemaCopiesOptions {
  readonly engines: ReadonlyMap<string, EngineInstance>;
  readonly table: { all(): Iterable<Topic> };
  readonly meta: Meta;
  readonly clock: Clock;
  readonly intervalMs: number;
  wake(instance: string): void;
}

interface Copy {
  readonly bytes: Uint8Array;
  readonly version: number;
  /** Of the registry's head row, before the others were read. */
  readonly revision: number | undefined;
}

/** Changes are collected for a second, and for a second more for each megabyte of the registry. */
const MIN_DELAY_MS = 1000;
const BYTES_PER_MS = 1000;

/** Writes the schema registry to each store that a topic uses, soon after each change. */
export class SchemaCopies {
  readonly #options: SchemaCopiesOptions;
  /** Zero while there is no registry. */
  #version = 0;
  /** By instance, the version that this process has stored. */
  readonly #stored = new Map<string, number>();
  readonly #allowance: Allowance;
  #bytes = 0;
  #timer: Timer | undefined;

  constructor(options: SchemaCopiesOptions) {
    this.#options = options;
    this.#allowance = new Allowance(options.clock, options.intervalMs);
  }

  changed(): void {
    this.#version++;
    this.wakeSoon();
  }

  wakeSoon(): void {
    const { clock, engines, wake } = this.#options;
    if (this.#version === 0) return;
    this.#timer ??= clock.timer(MIN_DELAY_MS + this.#bytes / BYTES_PER_MS, () => {
      this.#timer = undefined;
      for (const instance of engines.keys()) if (this.isBehind(instance)) wake(instance);
    });
  }

  isBehind(instance: string): boolean {
    const { engines, table } = this.#options;
    if (this.#version === (this.#stored.get(instance) ?? 0) || !engines.get(instance)?.engine.shelf?.putSchemas)
      return false;
    return [...table.all()].some(({ settings }) => instancesOf(settings).includes(instance));
  }

  async write(instance: string, copy: Promise<Copy> = this.#encode()): Promise<void> {
    const { engines, meta } = this.#options;
    const shelf = engines.get(instance)?.engine.shelf;
    const { bytes, version, revision } = await copy;
    await shelf?.putSchemas?.(bytes);
    // a node that was frozen may have overwritten a newer copy, and writes no later one
    if ((await meta.get(SCHEMA_HEAD))?.revision !== revision) await shelf?.putSchemas?.((await this.#encode()).bytes);
    this.#stored.set(instance, version);
  }

  /** Writes the store's copy again if it is missing, damaged or out of date. */
  async repair(instance: string, reader: ArchiveReader): Promise<void> {
    const head = await this.#options.meta.get(SCHEMA_HEAD);
    if (head === undefined || reader.readSchemas === undefined) return;
    const stored = (await unlessDamaged(readSchemas([{ reader }])))?.get(SCHEMA_HEAD);
    if (stored === undefined || Buffer.compare(stored, head.value) !== 0) await this.write(instance);
  }

  /** For the stores that take appends, where the first record with a new schema arrives sooner than the next round. */
  async writeNow(): Promise<void> {
    const { engines, table } = this.#options;
    const used = new Set([...table.all()].map(({ settings }) => settings.engine));
    const instances = [...used].filter((name) => engines.get(name)?.engine.shelf?.putSchemas);
    // the round repeats and reports a failed write
    let writes: Promise<unknown> | undefined;
    let copy: Promise<Copy> | undefined;
    const write = (name: string): Promise<void> => {
      copy ??= this.#encode();
      return this.write(name, copy);
    };
    await this.#allowance.waitFor(() => (writes = Promise.allSettled(instances.map(write))));
    void writes?.then(() => (this.#allowance.isLate = false));
  }

  forget(instance: string): void {
    this.#stored.delete(instance);
  }

  stop(): void {
    this.#timer?.cancel();
  }

  async #encode(): Promise<Copy> {
    const { meta, clock } = this.#options;
    const version = this.#version;
    const head = await meta.get(SCHEMA_HEAD);
    const bytes = await encodeSchemas(meta, clock.wall());
    this.#bytes = bytes.length;
    return { bytes, version, revision: head?.revision };
  }
}
