import type { SchemaRegistry, WantedSchemas } from '@robustmq/broker-common/internal/schemas';
import type { Finding } from '@robustmq/broker-kafka/internal/mirror';
import { type Clock, type Logger, type Nodes, RobustError, type StorageAdapter, StorageError } from '@robustmq/core';
import { JSON_CODEC, Service } from '@robustmq/core/internal/cluster';
import { errorMessage, Loop } from '@robustmq/core/internal/runtime';
import type { SourceConfig } from '@robustmq/core/internal/settings';
import { servicesOf } from '@robustmq/core/internal/storage';
import type { SchemasJson } from './mirror-json.ts';
import { RequestPacer } from './request-pacer.ts';
import { SchemaCopier } from './schema-copier.ts';
import { findingsOf, subjectsOf } from './schema-findings.ts';
import { SourceRegistry } from './source-registry.ts';

export interface SchemaMirrorOptions {
  readonly source: SourceConfig;
  readonly from: NonNullable<SourceConfig['schemaRegistry']>;
  readonly registry: SchemaRegistry;
  readonly storage: StorageAdapter;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly node: { readonly id: number };
  readonly nodes?: Nodes | undefined;
}

type Polled = Pick<SchemasJson, 'state' | 'error' | 'refused'>;

/** A pass is followed by a pause of this multiple of its duration, so a large registry is read less often. */
const PAUSE_FACTOR = 10;
const MAX_PAUSE_MS = 600_000;
const MAX_ID_LOOKUPS = 32;
const MAX_LISTED_IDS = 20;
/** Applications are stopped during a promotion's comparison, and other topics' rules keep following anyway. */
const MAX_OTHER_RULES = 50;
/** Rules take turns, since a request for each would delay new schemas by minutes. */
const RULES_PER_POLL = 10;
const SKIPPED_IDS = 10_000;
const NODE_TIMEOUT_MS = 3000;

/**
 * Copies a source's registry while our default mode is `IMPORT`. In any mode, it compares the ids that both have.
 * Of the nodes that reach that registry, only the one with the lowest id polls it.
 */
export class SchemaMirror {
  readonly #options: SchemaMirrorOptions;
  readonly #copier: SchemaCopier;
  readonly #loop: Loop;
  readonly #closing = new AbortController();
  readonly #lookups = new Map<string, Promise<void>>();
  #pausedUntil = Number.NEGATIVE_INFINITY;
  readonly #pacer: RequestPacer;
  /** Answers null unless the node polls the registry, and reaches it. */
  readonly #service: Service<null, Polled | null>;
  #isPolling = true;
  #lastPassMs = 0;
  #nextRule = 0;
  #last: Polled = { state: 'copying', refused: [] };

  constructor(options: SchemaMirrorOptions) {
    const { source, registry, clock, logger, nodes } = options;
    this.#options = options;
    this.#pacer = new RequestPacer(clock);
    this.#copier = new SchemaCopier(source.name, this.#remote(), registry);
    this.#service = new Service(nodes, `robust.mirror.schemas.${source.name}`, {
      request: JSON_CODEC,
      response: JSON_CODEC,
    });
    const [intervalMs, round] = [source.refreshIntervalMs, () => this.#round()];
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
    const stopServing = this.#service.serve(() => (this.#isPolling ? this.#last : null));
    this.#closing.signal.addEventListener('abort', stopServing);
    this.#loop.run();
  }

  get isFollowed(): boolean {
    const { storage, source } = this.#options;
    const { mirrors } = servicesOf(storage);
    return mirrors.hasMirrors(source.name) || !mirrors.hasPromoted(source.name);
  }

  /**
   * A request for an id need not name a topic. Once the source's records are here, an id that clashes is therefore
   * refused to the consumers of our own topics too.
   * @throws SCHEMA_ID_AMBIGUOUS if the source must not get its first mirror yet
   */
  checkFirstMirror(): void {
    const { storage, registry, source } = this.#options;
    if (!this.isFollowed || servicesOf(storage).mirrors.hasMirrors(source.name)) return;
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
    return { ...this.#last, isFollowed, ambiguousIds };
  }

  /** Copies what the mode allows, and reports what the source's registry has and ours lacks. Never rejects. */
  async compareFor(
    topics: readonly string[],
    {
      isWholeSource,
      isLate,
      signal,
    }: { readonly isWholeSource: boolean; readonly isLate?: boolean; readonly signal?: AbortSignal | undefined },
  ): Promise<Finding[]> {
    const { source, registry } = this.#options;
    const copier = new SchemaCopier(source.name, this.#remote(signal), registry, isLate);
    return findingsOf(
      await copier.copyAll(subjectsOf(topics), isWholeSource ? undefined : MAX_OTHER_RULES),
      topics,
      isWholeSource,
    );
  }

  /** The source may have given out ids that were never copied. Its producers and late records still use them. */
  skipIds(): Promise<void> {
    return this.#options.registry.skipIds(SKIPPED_IDS);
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

  #remote(until?: AbortSignal): SourceRegistry {
    const { source, from, clock } = this.#options;
    const signal = until ? AbortSignal.any([this.#closing.signal, until]) : this.#closing.signal;
    return new SourceRegistry({ ...from, timeoutMs: source.timeoutMs, clock, signal, pacer: this.#pacer });
  }

  async #round(): Promise<void> {
    const { storage, node, clock } = this.#options;
    const lower = storage.placement.nodes().flatMap(({ id }) => (id < node.id ? id : []));
    const { responses } = await this.#service.callAll(lower, null, { timeoutMs: NODE_TIMEOUT_MS });
    const polled = responses.find(({ response }) => response !== null)?.response;
    if (polled) [this.#last, this.#isPolling] = [polled, false];
    else if (clock.monotonic() >= this.#pausedUntil) await this.#poll();
  }

  async #poll(): Promise<void> {
    const { clock, registry, source } = this.#options;
    const [began, remote] = [clock.monotonic(), this.#remote()];
    const copier = new SchemaCopier(source.name, remote, registry);
    let { refused } = this.#last;
    try {
      if (this.#isOn) {
        const outcome = await copier.copyAll([], RULES_PER_POLL, this.#nextRule);
        this.#nextRule = outcome.skippedRules > this.#nextRule ? this.#nextRule + RULES_PER_POLL : 0;
        if (outcome.error !== undefined) throw outcome.error;
        refused = [...outcome.refused].map(([subject, reason]) => ({ subject, reason }));
        if (outcome.failed.size > 0) throw [...outcome.failed.values()][0];
      }
      for (const id of this.isFollowed ? registry.ids.all() : [])
        if (!registry.ids.isSameAt(id, source.name)) await copier.compare(id);
      this.#last = { state: 'following', refused };
    } catch (error) {
      this.#last = { state: 'failing', error: errorMessage(error), refused };
    }
    this.#isPolling = remote.answered > 0 || this.#last.error === undefined;
    // one long pass, such as the first, says nothing about the next
    const passMs = clock.monotonic() - began;
    const pauseMs = this.#isPolling ? Math.min(PAUSE_FACTOR * Math.min(passMs, this.#lastPassMs), MAX_PAUSE_MS) : 0;
    this.#lastPassMs = passMs;
    this.#pausedUntil = clock.monotonic() + pauseMs;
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
