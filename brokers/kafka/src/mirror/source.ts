import type { Topic } from '@robustmq/core';
import { KeyedLock, Loop, Semaphore, sleep } from '@robustmq/core/internal/runtime';
import type { SourceConfig } from '@robustmq/core/internal/settings';
import { activeConsumers } from './active-consumers.ts';
import { SourceClient } from './client/source-client.ts';
import { comparePositions } from './compare-positions.ts';
import { isResponsible, type MirrorContext } from './context.ts';
import { Discovery } from './discovery.ts';
import { reasonOf } from './errors.ts';
import { Fetcher, type PartitionReader } from './fetcher.ts';
import type { Finding } from './findings.ts';
import { copyPositions, type PositionsOptions } from './groups.ts';
import { LateCommits } from './late-commits.ts';
import { LateWrites } from './late-writes.ts';
import { NotCopied } from './not-copied.ts';
import { readSource, type SourceRead } from './read-source.ts';
import { type Route, SourceView } from './source-view.ts';
import type { SourceStatus } from './status.ts';

const MIN_METADATA_INTERVAL_MS = 250;
const MAX_COMMITTED_READS = 8;

/** One node's contact with one source. */
export class Source {
  readonly config: SourceConfig;
  readonly client: SourceClient;
  readonly discovery: Discovery;
  readonly lateWrites: LateWrites;
  readonly notCopied: NotCopied;
  readonly lateCommits: LateCommits;
  readonly #positions: PositionsOptions;
  readonly #context: MirrorContext;
  readonly #loops: readonly Loop[];
  /** By the source's broker and our engine instance. */
  readonly #fetchers = new Map<string, Fetcher>();
  readonly #committedReads = new Semaphore(MAX_COMMITTED_READS);
  #view: SourceView | undefined;
  #nextView: Promise<SourceView> | undefined;
  #mayRefresh: Promise<void> = Promise.resolve();
  #error: string | undefined;
  #groupsError: string | undefined;

  constructor(context: MirrorContext, config: SourceConfig) {
    this.#context = context;
    this.config = config;
    this.client = new SourceClient(config, context);
    this.discovery = new Discovery(context, config, this.client);
    this.lateWrites = new LateWrites(context, config, this.client);
    this.notCopied = new NotCopied(context, config, this.client);
    this.#positions = { ...context, client: this.client, config, locks: new KeyedLock() };
    this.lateCommits = new LateCommits({ ...context, client: this.client, config });
    const rounds = {
      'uncopied state': async () => this.#view && this.notCopied.round(this.#view),
      topics: () => this.#discover(),
      groups: () => this.#followGroups(),
      'late commits': async () => this.#view && this.lateCommits.round(this.#view),
      'late writes': async () => this.#view && this.lateWrites.round(this.#view),
    };
    this.#loops = Object.entries(rounds).map(
      ([job, round]) => new Loop({ ...context, name: `mirror ${job}`, intervalMs: config.refreshIntervalMs, round }),
    );
    for (const loop of this.#loops) loop.start(0);
  }

  /** Why the latest request for metadata has failed. */
  get error(): string | undefined {
    return this.#error;
  }

  get view(): SourceView | undefined {
    return this.#view;
  }

  /** Returns metadata that was requested after this call. Concurrent calls share a request. */
  refresh(): Promise<SourceView> {
    if (this.#nextView !== undefined) return this.#nextView;
    const pause = () => sleep(this.#context, Math.min(MIN_METADATA_INTERVAL_MS, this.config.refreshIntervalMs));
    this.#nextView = this.#mayRefresh.then(() => this.#loadView());
    this.#mayRefresh = this.#nextView.then(pause, pause);
    return this.#nextView;
  }

  read(route: Route, engine: string): PartitionReader {
    for (const [key, { isUnused }] of this.#fetchers) if (isUnused) this.#fetchers.delete(key);
    const key = `${route.leader} ${engine}`;
    const { memory } = this.#context.budgets.of(engine);
    const fetcher = this.#fetchers.get(key) ?? new Fetcher(this.#context, this.client, route.leader, memory);
    this.#fetchers.set(key, fetcher);
    return fetcher.join(route);
  }

  readCommitted(route: Route, from: number, signal: AbortSignal): Promise<SourceRead> {
    const options = { client: this.client, signal, isCommitted: true, mayOmit: () => true };
    return this.#committedReads.run(() => readSource(options, route, from), signal);
  }

  /** Skips stopped mirrors, in which the source's offsets may stand for other records. */
  copyPositions(topics: readonly Topic[], { requireStable = false }: { requireStable?: boolean } = {}): Promise<void> {
    const options = { ...this.#positions, requireStable };
    const followed = topics.filter(({ mirror }) => mirror?.stop === undefined);
    return copyPositions(options, followed);
  }

  /** Brings the positions up to date, and compares them with what is stored here. Never rejects. */
  comparePositions(
    topics: readonly Topic[],
    { requireStable = false }: { requireStable?: boolean } = {},
  ): Promise<Finding[]> {
    return comparePositions({ ...this.#positions, requireStable }, topics);
  }

  /** The groups whose members read these topics at the source. Never rejects. */
  activeConsumers(topics: readonly Topic[]): Promise<Finding[]> {
    return activeConsumers(this.#positions, topics);
  }

  status(): SourceStatus {
    const { name } = this.config;
    const skipped = [...this.discovery.topics].flatMap(([topic, { error: reason }]) =>
      reason === undefined || this.#context.storage.topic(topic)?.mirror?.source === name ? [] : { topic, reason },
    );
    return {
      name,
      state: this.#error !== undefined ? 'unreachable' : this.#view === undefined ? 'connecting' : 'connected',
      clusterId: this.#view?.clusterId,
      error: this.#error,
      groupsError: this.#groupsError,
      skipped: skipped.sort((a, b) => (a.topic < b.topic ? -1 : 1)),
      unmatched: this.discovery.unmatchedPatterns,
      notCopied: this.notCopied.list(),
    };
  }

  /** Does not wait for rounds, which may be waiting for Meta. */
  close(): void {
    this.client.close();
    for (const loop of this.#loops) void loop.stop();
  }

  async #loadView(): Promise<SourceView> {
    const { logger, signal } = this.#context;
    const source = this.config.name;
    const stateOf = `source/${source}`;
    this.#nextView = undefined;
    try {
      this.#view = new SourceView(await this.client.metadata(null));
      if (this.#error !== undefined) logger.info({ stateOf, source }, 'a source can be reached again');
      this.#error = undefined;
      return this.#view;
    } catch (error) {
      const why = reasonOf(error);
      if (this.#error === undefined && !signal.aborted)
        logger.warn({ stateOf, source, why }, 'a source cannot be reached');
      this.#error = why;
      throw error;
    }
  }

  async #discover(): Promise<void> {
    // the status reports the failure
    const view = await this.refresh().catch(() => undefined);
    if (view !== undefined) await this.discovery.round(view);
  }

  async #followGroups(): Promise<void> {
    const topics = [...this.#context.storage.topics()].filter(
      ({ mirror }) => mirror?.source === this.config.name && mirror.state === 'following',
    );
    const isDue = this.#error === undefined && isResponsible(this.#context, topics);
    this.#groupsError = isDue ? await this.copyPositions(topics).then(() => undefined, reasonOf) : undefined;
  }
}
