/**
 * Restores single topics into the running cluster. The new topic gets a new id, and becomes visible in the last commit,
 * so clients never see a part of it. Any broker continues a restore whose node is down.
 */

import { liveKey } from '../../chain/chain.ts';
import { readReferences } from '../../chain/references.ts';
import type { BlobStore } from '../../engine.ts';
import { rowsOf } from '../../meta/rows-of.ts';
import { sleep } from '../../runtime/async/sleep.ts';
import { errorMessage } from '../../runtime/error-message.ts';
import { errorToJson, isStorageError, RobustError, StorageError } from '../../runtime/errors.ts';
import { isInternal } from '../../settings/internal.ts';
import { mergeOverrides } from '../../settings/settings.ts';
import type { InternalStorage } from '../../storage/interface.ts';
import type { Topic } from '../../topic.ts';
import {
  originalAnnotation,
  originalOf,
  restoreAnnotations,
  restoreTimeAnnotation,
} from '../../topics/restored-start.ts';
import { deletingKey, restoringKey, type TopicRow, topicCodec, topicKey, topicOf } from '../../topics/table.ts';
import { SnapshotFolder } from '../folder.ts';
import type { SavedTopic } from '../format.ts';
import { indexesOf } from '../live-topics.ts';
import type { ShardPlan } from '../restore-plan.ts';
import { withPin } from '../scheduled/pins.ts';
import { chooseSnapshot, liveVersion, NEWEST } from './choose.ts';
import { type FoundTopic, keptTopics, newestFirst } from './find.ts';
import { reportOn } from './report.ts';
import { endedKey, RESTORES, RestoreRow, type TopicRestore } from './restore-row.ts';
import { restoredRow } from './restored-row.ts';
import { findSources, type SavedShards } from './shard-sources.ts';
import { writeShards } from './write-topic.ts';

const POLL_MS = 5000;
/** Then the restore fails, and its name is free again. */
const MAX_FAILURES = 120;
const KEEP_ENDED_MS = 86_400_000;

export interface TopicRestoresOptions {
  readonly storage: InternalStorage;
  readonly cluster: string;
  /** False on a node that is no broker. */
  readonly mayRun: boolean;
  readonly signal: AbortSignal;
  withStore<T>(run: (store: BlobStore) => Promise<T>): Promise<T>;
  /** Restores what the brokers keep for the topic, before it is visible. It may be repeated. @returns notes */
  restoreState(from: FoundTopic, to: Topic, isDryRun: boolean): Promise<string[]>;
}

export interface RestoreRequest {
  readonly topic: string;
  readonly as?: string | undefined;
  /** Wall time. */
  readonly at?: number | undefined;
  readonly isDryRun?: boolean | undefined;
}

export class TopicRestores {
  /** The names of the topics that this node is restoring. */
  readonly running: Set<string> = new Set();
  readonly #options: TopicRestoresOptions;
  readonly #environment: InternalStorage['environment'];

  constructor(options: TopicRestoresOptions) {
    this.#options = options;
    this.#environment = options.storage.environment;
  }

  /** Repeating the request returns the running restore. @throws SNAPSHOT_UNKNOWN, TOPIC_EXISTS, and as `createTopic` */
  async start({ topic, as: name = topic, at, isDryRun }: RestoreRequest): Promise<TopicRestore> {
    const { storage, withStore, restoreState, mayRun } = this.#options;
    const { meta, clock, random, nodeId, engines } = this.#environment;
    if (isInternal(topic)) throw new StorageError('TOPIC_INVALID', `brokers keep their state in ${topic}`);
    const known = await this.status(name);
    if (known?.state === 'running' && known.from.name === topic && !isDryRun) return known;
    const planned = await withStore(async (store): Promise<TopicRestore> => {
      const snapshots = newestFirst(store, { ...this.#environment, cluster: this.#options.cluster }, at);
      const live = await liveVersion(meta, storage.policy, topic);
      const now = clock.wall();
      const kept = at === undefined ? await keptTopics(meta, now) : new Set<string>();
      const [found, ...others] = await chooseSnapshot(snapshots, { name: topic, at, live, now, kept, engines });
      const { saved, manifest } = found;
      const more = others.map(({ label, lost, manifest }) => {
        const count = lost > 0 ? ` (${lost} lost record${lost === 1 ? '' : 's'})` : '';
        return `Another snapshot, ${label}${count}: ${commandFor(topic, manifest, `${topic}-other`)}`;
      });
      const from = {
        name: topic,
        id: saved.id,
        cluster: found.folder.cluster,
        snapshot: manifest.name,
        takenAt: manifest.takenAt,
      };
      const isDone = known?.id === saved.id && found.lost === 0;
      if (known?.state === 'running' || (await storage.hasTopic(name)))
        throw existsError(name, from, storage.topic(name), more, isDone);
      const row = this.#rowOf(saved, { id: random.uuid(), name });
      await storage.createTopic(name, { overrides: { ...row.overrides, shards: row.shards }, validateOnly: true });
      const shards = await this.#savedShards(found);
      const plans: ShardPlan[] = [];
      for (const shard of indexesOf(row)) plans.push((await findSources(this.#environment, shards, shard)).plan);
      const report = reportOn(saved, row, plans);
      const notes = [
        ...(found.lost > 0 && found.label !== NEWEST ? [`This is the last snapshot ${found.label}.`] : []),
        ...(isDryRun ? await restoreState(found, topicOf(row, storage.policy), true) : []),
        ...report.notes,
        ...more,
      ];
      const counts = { copiedBytes: 0, node: mayRun ? nodeId : 0, tries: 0, failures: 0 };
      return { name, id: row.id, from, state: 'planned', shards: row.shards, ...report, notes, ...counts };
    });
    if (isDryRun) return planned;
    const job = new RestoreRow(this.#environment, planned);
    await job
      .change({ state: 'running' }, { guards: [{ key: topicKey(name), revision: 0 }] })
      .catch((error: unknown) => {
        throw isStorageError(error, 'FENCED', 'META_GUARD_FAILED') ? existsError(name, planned.from) : error;
      });
    if (mayRun) void this.#run(job);
    return job.value;
  }

  /** Of the latest restore under this name, for a day after its end. */
  async status(name: string): Promise<TopicRestore | undefined> {
    const { meta } = this.#environment;
    const found = (await meta.get(restoringKey(name))) ?? (await meta.get(endedKey(name)));
    return found && RestoreRow.of(this.#environment, found).value;
  }

  /** Continues the restores that no node is running. Resolves when the signal has aborted. */
  async run(): Promise<void> {
    const { signal, mayRun } = this.#options;
    const { clock, logger } = this.#environment;
    for (; mayRun && !signal.aborted; await sleep({ clock, signal }, POLL_MS))
      await this.#resume().catch((err: unknown) => logger.debug({ err }, 'the restores of topics cannot be read'));
  }

  async #resume(): Promise<void> {
    const { meta, random, clock, nodeId } = this.#environment;
    for await (const entry of rowsOf(meta, RESTORES)) {
      const job = RestoreRow.of(this.#environment, entry);
      const { node, endedAt } = job.value;
      if (endedAt === undefined) {
        if (node === nodeId || !this.#options.storage.placement.nodes().some(({ id }) => id === node))
          void this.#run(job);
      } else if (clock.wall() - endedAt > KEEP_ENDED_MS)
        await meta.commit({
          id: random.uuid(),
          guards: [{ key: entry.key, revision: entry.revision }],
          deletes: [entry.key],
        });
    }
  }

  #rowOf(saved: SavedTopic, target: Pick<TopicRow, 'id' | 'name'>): TopicRow {
    return restoredRow(saved, target, this.#options.storage.policy, this.#environment.engines);
  }

  async #savedShards({ folder, manifest, saved }: FoundTopic): Promise<SavedShards> {
    const own = (await readReferences(this.#environment.meta)).filter(
      ({ reference: { topicId, kept, isReleased } }) => topicId === saved.id && kept && !isReleased,
    );
    return {
      saved,
      takenAt: manifest.takenAt,
      segments: await folder.segments(saved),
      kept: Map.groupBy(own, (one) => one.reference.shard),
    };
  }

  /** Never rejects. After an error that may pass, the next poll tries again. */
  async #run(job: RestoreRow): Promise<void> {
    const { clock, logger, nodeId } = this.#environment;
    const { name, id, shards, tries } = job.value;
    if (this.running.has(name)) return;
    this.running.add(name);
    try {
      await job.change({ node: nodeId, tries: tries + 1 });
      await this.#options.withStore((store) => this.#attempt(job, new SnapshotFolder(store, job.value.from.cluster)));
      logger.info({ topic: name, snapshot: job.value.from.snapshot }, 'a topic was restored');
    } catch (cause) {
      if (this.#options.signal.aborted || job.isTakenOver) return;
      const error = errorToJson(
        cause instanceof RobustError ? cause : new RobustError('INTERNAL', errorMessage(cause)),
      );
      const failures = job.value.failures + 1;
      const isFinal = !mayPass(cause) || failures >= MAX_FAILURES;
      if (isFinal || failures === 1) logger.warn({ topic: name, isFinal, err: cause }, 'a topic was not restored');
      // its segments are deleted like those of a deleted topic
      const puts = [{ key: deletingKey(id), value: topicCodec.encode({ id, name, shards, overrides: {} }) }];
      const ended = { state: 'failed', endedAt: clock.wall(), error } as const;
      // if this fails, another node has taken over, or the next poll tries again
      await (isFinal ? job.change(ended, { puts }) : job.change({ error, failures })).catch(() => {});
    } finally {
      this.running.delete(name);
    }
  }

  async #attempt(job: RestoreRow, folder: SnapshotFolder): Promise<void> {
    const { storage, signal, restoreState } = this.#options;
    const { clock, holds } = this.#environment;
    const { name, id, from } = job.value;
    await withPin(folder, from.snapshot, clock, async () => {
      const manifest = await folder.manifest(from.snapshot);
      const topics = await Array.fromAsync(folder.topics(manifest));
      const saved = topics.find((one) => one.id === from.id);
      if (saved === undefined) throw new RobustError('SNAPSHOT_UNKNOWN', `snapshot ${from.snapshot} was replaced`);
      const found = { folder, manifest, topics, saved };
      const [row, shards] = [this.#rowOf(saved, job.value), await this.#savedShards(found)];
      const topic = topicOf(row, storage.policy);
      const ends = await writeShards({ ...shards, environment: this.#environment, folder, job, topic, signal });
      const notes = [...(await restoreState(found, topic, false)), ...job.value.notes];
      for (const owner of holds.owners()) await owner.beforeCreate(name);
      const overrides = mergeOverrides(row.overrides, {
        annotations: {
          ...restoreAnnotations(ends),
          ...restoreTimeAnnotation(this.#environment.clock.wall()),
          ...originalAnnotation(saved, manifest.takenAt),
        },
      });
      const puts = [
        { key: topicKey(name), value: topicCodec.encode({ ...row, overrides }) },
        { key: liveKey(id), value: new Uint8Array(0) },
      ];
      const done = {
        state: 'done',
        endedAt: clock.wall(),
        copiedBytes: job.value.bytes,
        notes,
        error: undefined,
      } as const;
      await job.change(done, { guards: [{ key: topicKey(name), revision: 0 }], puts });
    });
  }
}

function mayPass(error: unknown): boolean {
  // a segment may have been merged or moved since it was looked up
  return (
    (error instanceof RobustError && error.retryable) || isStorageError(error, 'SEGMENT_UNKNOWN', 'FENCED', 'TIMEOUT')
  );
}

function existsError(
  name: string,
  from: TopicRestore['from'],
  existing?: Topic,
  more: readonly string[] = [],
  isDone = false,
): StorageError {
  let what = 'exists or is being restored';
  if (isDone || (existing && originalOf(existing)?.id === from.id)) what = 'is restored already';
  else if (name === from.name && existing && existing.id !== from.id)
    what = 'was created again after its deletion, perhaps by a client';
  return new StorageError('TOPIC_EXISTS', `topic ${name} ${what}, and a restore never overwrites`, {
    hint: [`Restore it under another name: ${commandFor(from.name, from, `${name}-restored`)}`, ...more].join('\n'),
  });
}

function commandFor(topic: string, { takenAt }: { readonly takenAt: number }, as: string): string {
  return `robust-server topic restore ${topic} --at ${new Date(takenAt).toISOString()} --as ${as}`;
}
