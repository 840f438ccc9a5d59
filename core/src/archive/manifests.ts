/**
 * Manages a node's archive manifests, with one `ManifestUpdater` for each engine instance whose store can be read
 * without the cluster. A Meta watch on the segment chains notifies the updaters of changes.
 */

import { firstAppendAt, headCodec, segmentCodec } from '../chain/chain.ts';
import { REFERENCES } from '../chain/references.ts';
import type { EngineInstance } from '../engine/instance.ts';
import type { StorageProblem } from '../engine/status.ts';
import type { Meta, MetaEvent } from '../meta/port.ts';
import { SCHEMA_HEAD } from '../recovery/schema-rows.ts';
import { isStorageError } from '../runtime/errors.ts';
import type { Clock, Logger, Metrics, Random } from '../runtime/world.ts';
import type { Topic } from '../topic.ts';
import { listOfTopics } from '../topics/policy-risks.ts';
import type { TopicTable } from '../topics/table.ts';
import { isCopy } from './additions-writer.ts';
import { shardNameOf } from './chains.ts';
import { LinkedTopics } from './linked-topics.ts';
import { isNewestLost, MANIFEST_ROWS, manifestRowCodec } from './manifest-row.ts';
import { type ManifestStatus, ManifestUpdater } from './manifest-updater.ts';
import { RestoreChecks } from './restore-checks.ts';
import { SchemaCopies } from './schema-copies.ts';
import { overdueWarnings, UnlistedRecords } from './unlisted-records.ts';
import type { UnlistedStatus } from './unlisted-status.ts';

export interface ManifestsOptions {
  readonly engines: ReadonlyMap<string, EngineInstance>;
  readonly table: Pick<TopicTable, 'all' | 'byId' | 'listen' | 'revision'>;
  readonly cluster: string;
  readonly meta: Meta;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly metrics: Metrics;
  readonly intervalMs: number;
  /** 4 MiB by default. */
  readonly pageBytes?: number;
  /** Requests a round for the instance now. */
  wake(instance: string): void;
  /** Requests the maintenance of the engines. */
  released?(): void;
  referencesChanged?(): void;
  /** Waits between attempts to reach Meta. */
  pause(): Promise<void>;
  committed(topic: Topic, shard: number): Promise<number>;
}

const MAX_DRAIN_ATTEMPTS = 3;

export class Manifests {
  readonly linked: LinkedTopics;
  readonly checks: RestoreChecks;
  readonly schemas: SchemaCopies;
  readonly #options: ManifestsOptions;
  readonly #updaters = new Map<string, ManifestUpdater>();
  readonly #unlisted: UnlistedRecords;
  /** The instances whose newest manifest is lost. */
  readonly #awaitingRepair = new Set<string>();
  /** Loads one topic at a time into `#unlisted`. */
  #loading: Promise<void> = Promise.resolve();
  #watching: Promise<unknown> = Promise.resolve();
  #keptForUndo: ReadonlySet<string> = new Set();
  #stopListening: (() => void) | undefined;
  /** The signal for the watch, while its start is deferred. */
  #watchLater: AbortSignal | undefined;

  constructor(options: ManifestsOptions) {
    this.#options = options;
    this.linked = new LinkedTopics(options);
    this.schemas = new SchemaCopies(options);
    this.checks = new RestoreChecks({ ...options, linked: this.linked, schemas: this.schemas });
    options.metrics.gauge(
      'robust_archive_incomplete_topics',
      'Topics with records that their store has lost, according to the last check of a restore',
      () => this.checks.lostAgesMs().size,
    );
    this.#unlisted = new UnlistedRecords(options.meta, options.clock);
    this.enginesChanged();
  }

  /** Gives each instance that needs one an updater, and drops those of removed instances. */
  enginesChanged(): void {
    const { engines } = this.#options;
    for (const [name, updater] of this.#updaters) {
      if (engines.has(name)) continue;
      updater.stop();
      this.#updaters.delete(name);
      this.schemas.forget(name);
    }
    for (const instance of engines.values()) if (!this.#updaters.has(instance.name)) this.#addUpdater(instance);
    // each manifest names the other instances
    for (const updater of this.#updaters.values()) updater.markTopicsChanged();
  }

  /** Call with the ids of all segments that are stored only for an undo. */
  keepForUndo(ids: ReadonlySet<string>): void {
    if (!ids.isSubsetOf(this.#keptForUndo)) for (const updater of this.#updaters.values()) updater.markTopicsChanged();
    this.#keptForUndo = ids;
  }

  #addUpdater({ name, engine: { shelf } }: EngineInstance): void {
    if (shelf === undefined) return;
    const { meta, clock, random, cluster, intervalMs, pageBytes, metrics, table } = this.#options;
    const labels = { instance: name };
    const updater = new ManifestUpdater({
      instance: name,
      shelf,
      cluster,
      meta,
      clock,
      random,
      intervalMs,
      ...(pageBytes !== undefined && { pageBytes }),
      topics: () => table.all(),
      topicsRevision: () => table.revision,
      wake: () => this.#options.wake(name),
      released: () => this.#options.released?.(),
      keptForUndo: () => this.#keptForUndo,
      archives: () => this.instances,
      written: metrics.counter('robust_archive_manifests_total', 'Manifests written to the store', labels),
      failures: metrics.counter(
        'robust_archive_manifest_failures_total',
        'Failed manifest writes; each is retried',
        labels,
      ),
    });
    this.#updaters.set(name, updater);
    metrics.gauge(
      'robust_archive_manifest_age_seconds',
      'Age of the newest manifest while it is out of date; 0 when it is current',
      () => (this.#updaters.get(name)?.ageMs ?? 0) / 1000,
      labels,
    );
    const maxSeconds = (read: (topic: UnlistedStatus) => number) => (): number =>
      this.unlisted().reduce((max, topic) => (topic.to === name ? Math.max(max, read(topic)) : max), 0) / 1000;
    metrics.gauge(
      'robust_archive_unlisted_age_seconds',
      'Age of the oldest record that a restore would miss, among all topics with archive.within',
      maxSeconds(({ ageMs }) => ageMs),
      labels,
    );
    metrics.gauge(
      'robust_archive_overdue_seconds',
      'The longest time by which a topic exceeds its archive.within; 0 when none does',
      maxSeconds(({ ageMs, withinMs }) => ageMs - withinMs),
      labels,
    );
  }

  /** Starts watching topics and chains. Without an updater, this is left to the first round of one added later. */
  async start(signal: AbortSignal): Promise<void> {
    this.#watchLater = this.#updaters.size === 0 ? signal : undefined;
    if (this.#updaters.size > 0) await this.#watch(signal);
  }

  async #watch(signal: AbortSignal): Promise<void> {
    const { meta, table } = this.#options;
    // the first round reads everything before this revision
    const { revision } = await meta.list({ prefix: 'chain/', limit: 1 });
    const hasSchemas = (await meta.get(SCHEMA_HEAD)) !== undefined;
    // the first rounds of two instances may get here together
    if (this.#stopListening !== undefined || signal.aborted) return;
    this.#watchLater = undefined;
    this.#stopListening = table.listen(({ type, topic }) => this.#topicChanged(type, topic, signal));
    this.#trackAll(signal);
    if (hasSchemas) this.schemas.changed();
    this.#watching = Promise.all([
      this.#followLinks(signal),
      this.#follow(SCHEMA_HEAD, revision, signal, () => this.schemas.changed()),
      this.#follow('chain/', revision, signal, (event) => this.#segmentChanged(event)),
      this.#follow('shard/', revision, signal, (event) => this.#headChanged(event)),
      this.#follow(REFERENCES, revision, signal, () => this.#referencesChanged()),
      this.#follow(MANIFEST_ROWS, revision, signal, (event) => this.#manifestsChanged(event)),
    ]);
  }

  /** Resolves when the watch has ended. */
  async stopped(): Promise<void> {
    this.#stopListening?.();
    for (const updater of this.#updaters.values()) updater.stop();
    await this.#watching;
    this.schemas.stop();
    await this.linked.close();
    await this.#loading;
  }

  /** False while a manifest lists the segment. It must then be kept until a newer manifest is in the store. */
  mayDelete({ instance, id }: { readonly instance: string; readonly id: string }): boolean {
    return this.#updaters.get(instance)?.mayDelete(id) ?? true;
  }

  /** Waits briefly until a restore would know of the topic's last urgent change. */
  async waitUntilListed({ id }: Topic): Promise<void> {
    const { table } = this.#options;
    const revision = table.byId(id)?.revision ?? table.revision;
    await Promise.all([...this.#updaters.values()].map(({ urgent }) => urgent.wait(revision)));
  }

  /** The age of the oldest transaction in the topic that a restore may hide. */
  hiddenAgeMs(topicId: string): number {
    return this.#unlisted.ageMs(this.linked.groupOf(topicId));
  }

  /** The instances that have manifests. */
  get instances(): readonly string[] {
    return [...this.#updaters.keys()];
  }

  /** Writes the manifest of an instance if one is due. */
  async round(instance: string, options: { readonly now?: boolean } = {}, attempt = 1): Promise<void> {
    try {
      if (this.#watchLater !== undefined) await this.#watch(this.#watchLater);
      const schemas = this.schemas.isBehind(instance) && this.schemas.write(instance);
      for (const result of await Promise.allSettled([this.#updaters.get(instance)?.round(options), schemas]))
        if (result.status === 'rejected') throw result.reason;
    } catch (error) {
      // nodes that stop together each write a last manifest
      if (options.now === true && attempt < MAX_DRAIN_ATTEMPTS && isStorageError(error, 'META_GUARD_FAILED'))
        return await this.round(instance, options, attempt + 1);
      if (!isStorageError(error, 'CLOSED'))
        this.#options.logger.warn({ engine: instance, err: error }, 'could not write a manifest; will retry');
    }
  }

  /** Call instead of {@link round} while another node writes the manifests. */
  standBy(instance: string): void {
    this.#updaters.get(instance)?.standBy();
  }

  /** Writes whatever has changed. */
  async drain(instance: string): Promise<void> {
    // the watch may not have delivered the latest changes yet
    this.#updaters.get(instance)?.touchAll();
    await this.round(instance, { now: true });
  }

  warnings(): StorageProblem[] {
    const unreadable = [...this.#updaters].flatMap(([where, updater]): StorageProblem[] => {
      const names = [...updater.shards.unreadable].flatMap(
        (shard) => this.#options.table.byId(shard.split('/')[0] ?? '')?.topic.name ?? [],
      );
      const detail = `a restore would miss records of ${listOfTopics([...new Set(names)])} that cannot be read. Put their objects back, or run topic recover`;
      return names.length > 0 ? [{ code: 'SEGMENT_LOST', where, detail }] : [];
    });
    return [...this.linked.warnings(), ...overdueWarnings(this.unlisted()), ...unreadable, ...this.checks.warnings()];
  }

  status(): ManifestStatus[] {
    return [...this.#updaters.values()].map((updater) => updater.status());
  }

  /** The topics with `archive.within` in the whole cluster. */
  unlisted(): UnlistedStatus[] {
    const lost = this.checks.lostAgesMs();
    return this.#unlisted
      .status(this.linked.groups())
      .filter(({ to }) => this.#updaters.has(to))
      .map((one) => ({ ...one, ageMs: Math.max(one.ageMs, lost.get(one.topic) ?? 0) }));
  }

  #trackAll(signal: AbortSignal): void {
    for (const topic of this.#options.table.all()) {
      for (const updater of this.#updaters.values()) updater.topicChanged({ type: 'created', topic }, 0);
      this.#unlisted.forget(topic.id);
      this.#track(topic, signal);
    }
    this.#trackLinked(signal);
  }

  async #followLinks(signal: AbortSignal): Promise<void> {
    await this.#retry(signal, () => this.linked.open(() => this.#trackLinked(signal)));
    this.#trackLinked(signal);
  }

  #trackLinked(signal: AbortSignal): void {
    for (const topic of this.linked.groups().flat()) if (this.linked.delayOf(topic)) this.#track(topic, signal, true);
  }

  #track(topic: Topic, signal: AbortSignal, isLinked = false): void {
    if (this.#unlisted.track(topic, isLinked))
      this.#loading = this.#loading.then(() => this.#retry(signal, () => this.#unlisted.load(topic.id)));
  }

  async #retry(signal: AbortSignal, read: () => Promise<void>): Promise<void> {
    while (!signal.aborted) {
      try {
        return await read();
      } catch {
        await this.#options.pause(); // the status reports that Meta is unavailable
      }
    }
  }

  #referencesChanged(): void {
    for (const updater of this.#updaters.values()) updater.markTopicsChanged();
    this.#options.referencesChanged?.();
  }

  #manifestsChanged(event: MetaEvent): void {
    if (event.type !== 'put') return;
    const row = manifestRowCodec.decode(event.value, event.key);
    const instance = event.key.slice(MANIFEST_ROWS.length);
    this.#unlisted.listed(instance, row.movesUpTo);
    this.#updaters.get(instance)?.urgent.listed(row.urgentUpTo);
    if (isNewestLost(row)) {
      this.#awaitingRepair.add(instance);
      this.#updaters.get(instance)?.markTopicsChanged();
    } else if (this.#awaitingRepair.delete(instance)) this.checks.repeatAfter('repaired');
  }

  #topicChanged(type: 'created' | 'altered' | 'deleted', topic: Topic, signal: AbortSignal): void {
    if (type === 'deleted') this.#unlisted.forget(topic.id);
    else this.#track(topic, signal);
    if (type === 'altered') this.#trackLinked(signal);
    this.schemas.wakeSoon();
    const { table } = this.#options;
    const revision = table.byId(topic.id)?.revision ?? table.revision;
    for (const updater of this.#updaters.values()) updater.topicChanged({ type, topic }, revision);
  }

  async #follow(prefix: string, from: number, signal: AbortSignal, take: (event: MetaEvent) => void): Promise<void> {
    const { meta, logger, pause } = this.#options;
    for (let at = from; !signal.aborted;) {
      try {
        for await (const events of meta.watch({ prefix, from: at, signal }))
          for (const event of events) {
            at = Math.max(at, event.revision);
            take(event);
          }
        return;
      } catch (error) {
        if (signal.aborted) return;
        if (!isStorageError(error, 'META_COMPACTED'))
          logger.error({ err: error }, 'the watch of chains for manifests failed');
        await pause();
        at = await this.#resync(at, signal);
      }
    }
  }

  /** @returns the revision to watch from; the next round reads everything before it */
  async #resync(at: number, signal: AbortSignal): Promise<number> {
    try {
      const { revision } = await this.#options.meta.list({ prefix: 'chain/', limit: 1 });
      for (const updater of this.#updaters.values()) updater.touchAll();
      this.#trackAll(signal);
      if (await this.#options.meta.get(SCHEMA_HEAD)) this.schemas.changed();
      return revision;
    } catch {
      return at; // the watch will fail in the same way again
    }
  }

  #segmentChanged(event: MetaEvent): void {
    if (event.type !== 'put') {
      for (const updater of this.#updaters.values()) updater.rowDeleted(event.key);
      this.#unlisted.rowChanged(event.key, undefined, event.revision);
      return;
    }
    const { key, value, revision } = event;
    const row = segmentCodec.decode(value, key);
    this.#unlisted.rowChanged(key, row, revision);
    const { state, instance, movedTo } = row;
    const [, topicId = ''] = key.split('/');
    const topic = this.#options.table.byId(topicId)?.topic;
    if (movedTo !== undefined)
      this.#updaters.get(movedTo)?.movedIn(shardNameOf(key), revision, topic, firstAppendAt(row));
    if (state === 'OPEN') this.#updaters.get(instance)?.touch(shardNameOf(key));
    if (state === 'SEALED' && !isCopy(row)) this.#updaters.get(instance)?.appended();
    if (state !== 'SEALED' && state !== 'DELETING' && state !== 'LOST') return;
    for (const [name, updater] of this.#updaters) {
      // a gap is recorded with the next segment, which may be on any instance
      if (name === instance || state === 'LOST') updater.touch(shardNameOf(key));
      updater.segmentChanged(topicId, instance, state === 'SEALED');
    }
  }

  #headChanged(event: MetaEvent): void {
    if (event.type !== 'put') return;
    const { key, value } = event;
    const head = headCodec.decode(value, key);
    const [, topicId = ''] = key.split('/');
    const topic = this.#options.table.byId(topicId)?.topic;
    for (const updater of this.#updaters.values()) updater.headChanged(shardNameOf(key), head, topic);
  }
}
