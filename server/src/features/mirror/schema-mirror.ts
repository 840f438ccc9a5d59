import type { SchemaRegistry } from '@robustmq/broker-common';
import { type Clock, type Logger, StorageError } from '@robustmq/core';
import { errorMessage, Loop, type SourceConfig } from '@robustmq/core/internal';
import type { SchemasJson } from './mirror-json.ts';
import { SchemaCopier } from './schema-copier.ts';
import { SourceRegistry } from './source-registry.ts';

interface Options {
  readonly source: SourceConfig;
  readonly from: NonNullable<SourceConfig['schemaRegistry']>;
  readonly registry: SchemaRegistry;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** A full copy is followed by a pause of this multiple of its duration, so a large registry is read less often. */
const PAUSE_FACTOR = 10;
const MAX_PAUSE_MS = 600_000;
const MAX_ID_LOOKUPS = 32;

/** Follows a source's registry for as long as our default mode is `IMPORT`, in which we give out no ids ourselves. */
export class SchemaMirror {
  readonly #options: Options;
  readonly #copier: SchemaCopier;
  readonly #loop: Loop;
  readonly #closing = new AbortController();
  readonly #lookups = new Map<number, Promise<void>>();
  #pausedUntil = Number.NEGATIVE_INFINITY;
  #last: Pick<SchemasJson, 'state' | 'error'> = { state: 'copying' };

  constructor(options: Options) {
    const { source, from, registry, clock, logger } = options;
    const { timeoutMs, refreshIntervalMs: intervalMs } = source;
    this.#options = options;
    const remote = new SourceRegistry({ ...from, timeoutMs, clock, signal: this.#closing.signal });
    this.#copier = new SchemaCopier(remote, registry);
    const round = async (): Promise<void> => {
      if (clock.monotonic() >= this.#pausedUntil) await this.copyAll();
    };
    this.#loop = new Loop({ name: `schemas of ${source.name}`, intervalMs, clock, logger, round });
  }

  /** Puts an unused registry into import mode. For any other, that is the operator's decision. */
  async start(): Promise<void> {
    const { registry, logger, source } = this.#options;
    const catalog = await registry.catalog();
    if (catalog.ownMode() === undefined && catalog.names().length === 0) {
      await registry.setMode(undefined, 'IMPORT', true);
      logger.info({ source: source.name }, "the schema registry is now in import mode, and follows the source's");
    }
    this.#loop.run();
  }

  status(): SchemasJson {
    if (!this.#isOn) return { state: 'off', refused: [] };
    return { ...this.#last, refused: [...this.#copier.refused].map(([subject, reason]) => ({ subject, reason })) };
  }

  /** Never rejects: {@link status} has the result. */
  async copyAll(): Promise<void> {
    if (!this.#isOn) return;
    const { clock } = this.#options;
    const began = clock.monotonic();
    try {
      await this.#copier.copyAll();
      this.#last = { state: 'following' };
      this.#pausedUntil = clock.monotonic() + Math.min(PAUSE_FACTOR * (clock.monotonic() - began), MAX_PAUSE_MS);
    } catch (error) {
      this.#last = { state: 'failing', error: errorMessage(error) };
    }
  }

  /** For readers of a record that has arrived before its schema. @throws SOURCE_UNAVAILABLE, BACKPRESSURE */
  async copy(wanted: Parameters<NonNullable<SchemaRegistry['copyFromSources']>>[0]): Promise<void> {
    if (!this.#isOn) return;
    if ('id' in wanted) await (this.#lookups.get(wanted.id) ?? this.#lookUp(wanted.id));
    else if (wanted.source === this.#options.source.name) await this.#copier.copySubject(wanted.subject);
  }

  async close(): Promise<void> {
    this.#closing.abort();
    await this.#loop.stop();
  }

  get #isOn(): boolean {
    return this.#options.registry.knownCatalog.registryMode() === 'IMPORT';
  }

  #lookUp(id: number): Promise<void> {
    if (this.#lookups.size >= MAX_ID_LOOKUPS)
      throw new StorageError('BACKPRESSURE', "too many schemas are being looked up in the source's registry");
    const lookup = this.#copier.copyId(id).finally(() => this.#lookups.delete(id));
    this.#lookups.set(id, lookup);
    return lookup;
  }
}
