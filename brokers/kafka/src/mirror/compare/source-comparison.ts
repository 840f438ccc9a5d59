import type { Topic } from '@robustmq/core';
import { errorMessage } from '@robustmq/core/internal/runtime';
import { inTime, type MirrorContext, stillMirrored } from '../context.ts';
import { reasonOf } from '../errors.ts';
import type { Check, Finding } from '../findings.ts';
import type { Reports } from '../reports.ts';
import type { Source } from '../source.ts';
import type { Selection, VerifiedShard } from '../status.ts';
import { doubtAbout } from './doubt.ts';
import { dataLeftBehind, unfinishedQueues } from './left-behind.ts';
import { recentProducers, recentWrites } from './producers.ts';
import { RecordChecks } from './record-checks.ts';
import { checkPatterns, compareSettings, compareTopic, inferredQueueNote, topicsOfSource } from './topics.ts';

/** `keys`: only the records, of the topics that are in doubt. */
export type Purpose = 'verify' | 'dry run' | 'promote' | 'force' | 'keys';

/** A forced promotion is a failover, so it waits only briefly for a first answer, for copies, and for each check. */
const FORCED = { contactMs: 3000, copiesMs: 5000, checkMs: 10_000 };

/** Compares one source with its mirrors. It starts from what the source has, and a check that fails hides no other. */
export class SourceComparison {
  readonly name: string;
  /** The selected topics, apart from the promoted ones. */
  topics: readonly string[] = [];
  /** Those of them that are mirrors of this source. */
  mirrors: readonly Topic[] = [];
  shards: ReadonlyMap<string, readonly VerifiedShard[]> = new Map();
  /** By topic id, the offsets at which the source's empty queues continue. */
  readonly queueStarts: Map<string, readonly number[]> = new Map();
  readonly #context: MirrorContext;
  readonly #source: Source | undefined;
  readonly #reports: Reports;
  readonly #selection: Selection;
  readonly #purpose: Purpose;
  #findings: Finding[] = [];
  /** The mirrors whose partitions can be compared. Undefined if the source did not answer. */
  #comparable: Topic[] | undefined;

  constructor(
    context: MirrorContext,
    reports: Reports,
    name: string,
    source: Source | undefined,
    selection: Selection,
    purpose: Purpose,
  ) {
    this.name = name;
    this.#context = context;
    this.#reports = reports;
    this.#source = source;
    this.#selection = selection;
    this.#purpose = purpose;
  }

  get findings(): Finding[] {
    const all = this.#findings.map((one) => this.#selection.censor?.(one) ?? one);
    return [...new Map(all.map((one) => [`${one.check} ${one.kind} ${one.topic} ${one.message}`, one])).values()];
  }

  async run(): Promise<void> {
    const [source, purpose] = [this.#source, this.#purpose];
    const topics = await this.#compareTopics();
    this.#comparable = topics;
    if (source === undefined || topics === undefined || topics.length === 0) return;
    const signal = AbortSignal.any([this.#context.signal, this.#selection.signal ?? this.#context.signal]);
    const records = new RecordChecks({ ...this.#context, signal }, source, this.#reports, topics);
    this.shards = records.shards;
    if (purpose === 'force') return this.#copyRest(source, topics, records, signal);
    const { timeoutMs } = source.config;
    const isFinal = purpose === 'promote' || purpose === 'dry run';
    await records.begin();
    const [isCaughtUp] = await Promise.all([
      records.waitForCopies(timeoutMs),
      isFinal && records.waitForQuiet().then(() => records.waitForFollowers(timeoutMs)),
      purpose !== 'keys' && this.#compareSchemas(topics, signal),
    ]);
    if (purpose === 'keys' && !isCaughtUp) return this.#unknown('records', 'the mirror is still behind');
    await records.readRecords(
      (topic) =>
        this.#isAllowed(topic.name) && (purpose === 'verify' || doubtAbout(this.#context, topic) !== undefined),
    );
    if (purpose !== 'keys')
      await this.#check('positions', () => source.comparePositions(topics, { requireStable: isFinal }));
    if (isFinal) await this.#check('clients', () => source.activeConsumers(topics));
    if (purpose !== 'keys') await this.#listUncopied(source, topics, signal);
    if (purpose === 'dry run') await this.#listProducers(source, records);
    if (isFinal) await this.#check('topics', () => this.#changedTopics(source, topics));
    await records.compareBounds(isFinal);
    this.#add(records.findings);
    if (!this.topics.every((name) => this.#isAllowed(name)))
      this.#unknown('topics', 'you have lost the permission for some topics');
  }

  /** Once a promotion has ended the copying: copies the positions a last time, and compares them and the ends again. */
  async compareClosed(): Promise<this> {
    this.#findings = [];
    const source = this.#source;
    if (source === undefined || this.#comparable === undefined) {
      this.#unknown('positions', 'groups keep the positions that were copied last, and may read records again');
      return this;
    }
    const topics = stillMirrored(this.#context, this.#comparable);
    if (topics.length === 0) return this;
    const records = new RecordChecks(this.#context, source, this.#reports, topics);
    await Promise.all([
      this.#check('positions', () => source.comparePositions(topics, { requireStable: this.#purpose !== 'force' })),
      this.#check('records', async () => {
        await records.begin();
        await records.compareBounds(true);
        // a forced promotion lists the transactions that it has aborted
        return records.findings.filter(({ check }) => check !== 'transactions' || this.#purpose !== 'force');
      }),
    ]);
    return this;
  }

  async #compareTopics(): Promise<Topic[] | undefined> {
    const { storage, clock } = this.#context;
    const source = this.#source;
    const contactMs = this.#purpose === 'force' ? FORCED.contactMs : Number.POSITIVE_INFINITY;
    if (source === undefined)
      this.#unknown('topics', `the configuration lacks the source ${this.name}. Add it to sources on every node`);
    const view =
      source &&
      (await inTime(clock, contactMs, 'it', source.refresh()).catch((error: unknown) =>
        this.#unknown(
          'topics',
          `the source ${this.name} cannot be reached, and may have records and schemas that were not copied: ${reasonOf(error)}`,
        ),
      ));
    const all = this.#selection.topics ?? topicsOfSource(this.#context, this.name, source);
    const allowed = all.filter((name) => this.#isAllowed(name));
    if (allowed.length < all.length)
      this.#unknown('topics', `you lack the permission for some topics of the source ${this.name}`);
    this.topics = allowed.filter((name) => storage.topic(name)?.promoted?.source !== this.name);
    if (source && view)
      await this.#check('topics', async () => {
        await source.discovery.check(
          view,
          this.topics.filter((name) => view.topics.get(name)?.isInternal === false),
        );
        return this.#selection.topics === undefined ? checkPatterns(source, view) : [];
      });
    const here = allowed.flatMap((name) => storage.topic(name) ?? []);
    this.mirrors = here.filter(({ mirror }) => mirror?.source === this.name);
    this.#add(this.mirrors.flatMap(inferredQueueNote));
    if (source === undefined || view === undefined) return this.#listKnownGaps();
    if (all.length === 0) this.#unknown('topics', `the source ${this.name} has no topic that its patterns select`);
    const promoted = here.filter((topic) => topic.promoted?.source === this.name);
    const isNamed = this.#selection.topics !== undefined;
    for (const { name } of isNamed && this.#purpose === 'verify' ? promoted : [])
      this.#unknown('records', 'it has been promoted, so only late changes at the source are checked', name);
    if ((!isNamed || this.#purpose === 'verify') && promoted.length > 0) {
      await this.#check('records', () => source.lateWrites.compare(view, promoted));
      await this.#check('positions', () => source.lateCommits.compare(view, promoted));
    }
    const comparable: Topic[] = [];
    for (const name of this.topics) {
      const topic = storage.topic(name);
      const obstacle = await compareTopic(source, view, name, topic);
      if (obstacle !== undefined) this.#add([obstacle]);
      else if (topic !== undefined) comparable.push(topic);
    }
    this.#add(comparable.flatMap((topic) => compareSettings(source, topic)));
    return comparable;
  }

  /** Without the source, only what was known before can be reported. */
  async #listKnownGaps(): Promise<undefined> {
    const { sources, topics } = await this.#reports.ofCluster();
    const lags = new Map(topics.map(({ topic, lagRecords }) => [topic, lagRecords]));
    for (const topic of this.mirrors) {
      const [lag, { stop, skipped = [] } = {}] = [lags.get(topic.name), topic.mirror];
      const gaps = [
        stop && `the mirror had stopped: ${stop.message}`,
        lag && `it lacked ${lag} offsets when the source last answered`,
        ...skipped.map(({ shard, from, to }) => `partition ${shard} has skipped offsets ${from} to ${to - 1}`),
        doubtAbout(this.#context, topic),
      ];
      for (const gap of gaps) if (gap) this.#unknown('records', gap, topic.name);
    }
    for (const { topic, reason } of sources.find(({ name }) => name === this.name)?.skipped ?? [])
      if (this.topics.includes(topic)) this.#unknown('topics', `it was not mirrored: ${reason}`, topic);
  }

  /** Ends and positions are left to {@link compareClosed}. */
  async #copyRest(source: Source, topics: readonly Topic[], records: RecordChecks, signal: AbortSignal): Promise<void> {
    await Promise.all([
      this.#check('records', async () => {
        await records.begin();
        await Promise.all([records.waitForCopies(FORCED.copiesMs), records.waitForFollowers(FORCED.copiesMs)]);
        return records.findings;
      }),
      this.#compareSchemas(topics, signal),
      this.#listUncopied(source, topics, signal),
      this.#check('clients', () => source.activeConsumers(topics)),
    ]);
    for (const topic of topics) {
      const doubt = doubtAbout(this.#context, topic);
      if (doubt !== undefined) this.#unknown('records', doubt, topic.name);
    }
  }

  #compareSchemas(topics: readonly Topic[], signal: AbortSignal): Promise<void> {
    const options = { isWholeSource: this.#selection.topics === undefined, signal };
    const message = `schemas are not compared, because the source ${this.name} has no schemaRegistry`;
    const names = topics.map(({ name }) => name);
    return this.#check(
      'schemas',
      async () =>
        this.#context.compareSchemas?.(this.name, names, options) ?? [
          { check: 'schemas', kind: 'note', message },
          ...((await this.#context.checkSubjects?.(topics)) ?? []),
        ],
    );
  }

  async #listUncopied(source: Source, topics: readonly Topic[], signal: AbortSignal): Promise<void> {
    const { view, notCopied } = source;
    if (view === undefined) return;
    const options = { ...this.#context, signal, source, view };
    const isPromotion = this.#purpose !== 'verify';
    // a source that is promoted as a whole may be switched off next
    const isLeftBehind = isPromotion && this.#selection.topics === undefined;
    await Promise.all([
      isPromotion && this.#check('positions', () => unfinishedQueues(options, topics, this.queueStarts)),
      this.#check('state', async () => [
        ...(await notCopied.compare(view)),
        ...(isLeftBehind ? await dataLeftBehind(options, topics) : []),
      ]),
    ]);
  }

  async #listProducers({ client }: Source, records: RecordChecks): Promise<void> {
    this.#add(recentWrites(await records.statuses()));
    try {
      const routes = [...records.partitions].map(({ route }) => route);
      this.#add(await recentProducers(client, this.#context.clock, routes));
    } catch (error) {
      this.#add([
        { check: 'clients', kind: 'note', message: `the source does not list its producers: ${errorMessage(error)}` },
      ]);
    }
  }

  async #changedTopics(source: Source, topics: readonly Topic[]): Promise<Finding[]> {
    const view = await source.refresh();
    const known = new Set(this.topics);
    const created = (this.#selection.topics ?? topicsOfSource(this.#context, this.name, source)).filter(
      (name) => !known.has(name) && this.#isAllowed(name) && !this.#context.storage.topic(name)?.promoted,
    );
    const grown = topics.flatMap(({ name, shards }) =>
      view.topics.get(name)?.partitions.length === shards ? [] : name,
    );
    // a hidden queue may have received a message during the checks
    if (this.#selection.topics === undefined) this.#add(await checkPatterns(source, view));
    return [...created, ...grown].map((topic) => ({
      check: 'topics',
      kind: 'unknown',
      topic,
      message: 'it has just changed at the source',
    }));
  }

  async #check(check: Check, step: () => Promise<readonly Finding[]>): Promise<void> {
    const timeoutMs = this.#purpose === 'force' ? FORCED.checkMs : Number.POSITIVE_INFINITY;
    try {
      this.#add(await inTime(this.#context.clock, timeoutMs, 'one side', step()));
    } catch (error) {
      this.#unknown(check, `the ${check} of the source ${this.name} cannot be checked: ${reasonOf(error)}`);
    }
  }

  #isAllowed(topic: string): boolean {
    return this.#selection.isAllowed?.(topic) ?? true;
  }

  #unknown(check: Check, message: string, topic?: string): undefined {
    this.#findings.push({ check, kind: 'unknown', topic, message });
  }

  #add(findings: readonly Finding[]): void {
    for (const finding of findings) this.#findings.push(finding);
  }
}
