import type { InternalRegistry, WantedSchemas } from '@robustmq/broker-common/internal';
import { type Clock, type Logger, RobustError, type StorageAdapter, StorageError } from '@robustmq/core';
import { errorMessage, Loop, mirrorsOf, type SourceConfig } from '@robustmq/core/internal';
import type { SchemasJson } from './mirror-json.ts';
import { SchemaCopier } from './schema-copier.ts';
import { SourceRegistry } from './source-registry.ts';

export interface SchemaMirrorOptions {
  readonly source: SourceConfig;
  readonly from: NonNullable<SourceConfig['schemaRegistry']>;
  readonly registry: InternalRegistry;
  readonly storage: StorageAdapter;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** A full copy is followed by a pause of this multiple of its duration, so a large registry is read less often. */
const PAUSE_FACTOR = 10;
const MAX_PAUSE_MS = 600_000;
const MAX_ID_LOOKUPS = 32;
const MAX_LISTED_IDS = 20;

/** Copies a source's registry while our default mode is `IMPORT`. In any mode, it compares the ids that both have. */
export class SchemaMirror {
  readonly #options: SchemaMirrorOptions;
  readonly #copier: SchemaCopier;
  readonly #loop: Loop;
  readonly #closing = new AbortController();
  readonly #lookups = new Map<string, Promise<void>>();
  #pausedUntil = Number.NEGATIVE_INFINITY;
  #last: Pick<SchemasJson, 'state' | 'error'> = { state: 'copying' };

  constructor(options: SchemaMirrorOptions) {
    const { source, from, registry, clock, logger } = options;
    const { timeoutMs, refreshIntervalMs: intervalMs } = source;
    this.#options = options;
    const remote = new SourceRegistry({ ...from, timeoutMs, clock, signal: this.#closing.signal });
    this.#copier = new SchemaCopier(source.name, remote, registry);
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

  get isFollowed(): boolean {
    const { storage, source } = this.#options;
    const mirrors = mirrorsOf(storage);
    return mirrors.hasMirrors(source.name) || !mirrors.hasPromoted(source.name);
  }

  /**
   * A request for an id need not name a topic. Once the source's records are here, an id that clashes is therefore
   * refused to the consumers of our own topics too.
   * @throws SCHEMA_ID_AMBIGUOUS if the source must not get its first mirror yet
   */
  checkFirstMirror(): void {
    const { storage, registry, source } = this.#options;
    if (!this.isFollowed || mirrorsOf(storage).hasMirrors(source.name)) return;
    const ids = registry.ids.clashingWith(source.name);
    if (ids.length === 0) return;
    const listed = ids.slice(0, MAX_LISTED_IDS).join(', ') + (ids.length > MAX_LISTED_IDS ? ' and more' : '');
    throw new RobustError('SCHEMA_ID_AMBIGUOUS', `the source has not confirmed these ids of schemas here: ${listed}`, {
      hint: 'Permanently delete those schemas, or omit schemaRegistry to keep the registries apart',
    });
  }

  status(): SchemasJson {
    const { registry, source } = this.#options;
    const { isFollowed } = this;
    const ambiguousIds = registry.ids.all().filter((id) => registry.ids.isSameAt(id, source.name) === false);
    if (!this.#isOn) return { ...(isFollowed && this.#last), state: 'off', isFollowed, refused: [], ambiguousIds };
    return {
      ...this.#last,
      isFollowed,
      ambiguousIds,
      refused: [...this.#copier.refused].map(([subject, reason]) => ({ subject, reason })),
    };
  }

  /** Never rejects: {@link status} has the result. */
  async copyAll(): Promise<void> {
    const { clock, registry, source } = this.#options;
    const began = clock.monotonic();
    try {
      if (this.#isOn) await this.#copier.copyAll();
      for (const id of this.isFollowed ? registry.ids.all() : [])
        if (!registry.ids.isSameAt(id, source.name)) await this.#copier.compare(id);
      this.#last = { state: 'following' };
      this.#pausedUntil = clock.monotonic() + Math.min(PAUSE_FACTOR * (clock.monotonic() - began), MAX_PAUSE_MS);
    } catch (error) {
      this.#last = { state: 'failing', error: errorMessage(error) };
    }
  }

  /** For readers of a record that has arrived before its schema. @throws SOURCE_UNAVAILABLE, BACKPRESSURE */
  async copy(wanted: WantedSchemas): Promise<void> {
    if (!this.#isOn) return;
    if ('id' in wanted) await this.#lookUp('copyId', wanted.id);
    else if (wanted.source === this.#options.source.name) await this.#copier.copySubject(wanted.subject);
  }

  /** @throws SOURCE_UNAVAILABLE, BACKPRESSURE */
  async compare(id: number): Promise<void> {
    if (this.isFollowed) await this.#lookUp('compare', id);
  }

  async close(): Promise<void> {
    this.#closing.abort();
    await this.#loop.stop();
  }

  get #isOn(): boolean {
    return this.#options.registry.knownCatalog.registryMode() === 'IMPORT';
  }

  #lookUp(job: 'copyId' | 'compare', id: number): Promise<void> {
    const key = `${job} ${id}`;
    const running = this.#lookups.get(key);
    if (running !== undefined) return running;
    if (this.#lookups.size >= MAX_ID_LOOKUPS)
      throw new StorageError('BACKPRESSURE', "too many schemas are being looked up in the source's registry");
    const lookup = this.#copier[job](id).finally(() => this.#lookups.delete(key));
    this.#lookups.set(key, lookup);
    return lookup;
  }
}
