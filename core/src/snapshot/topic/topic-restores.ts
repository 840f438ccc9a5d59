/**
 * Restores single topics in the running cluster, by an undo or as a copy (plan-restore.ts). A copy gets a new id, and
 * becomes visible in the last commit, so clients never see a part of it. Any broker continues one whose node is down.
 */

import { liveKey } from '../../chain/chain.ts';
import { keptFrom } from '../../chain/removals.ts';
import type { BlobStore } from '../../engine.ts';
import { rowsOf } from '../../meta/rows-of.ts';
import { sleep } from '../../runtime/async/sleep.ts';
import { settlesWithin } from '../../runtime/async/timeout.ts';
import { errorMessage } from '../../runtime/error-message.ts';
import { errorToJson, isStorageError, RobustError, StorageError } from '../../runtime/errors.ts';
import { isInternal } from '../../settings/internal.ts';
import { mergeOverrides } from '../../settings/settings.ts';
import type { InternalStorage } from '../../storage/interface.ts';
import type { Topic } from '../../topic.ts';
import { untilSealed } from '../../topics/deletion.ts';
import { originalAnnotation, restoreAnnotations, restoreTimeAnnotation } from '../../topics/restored-start.ts';
import { deletingKey, restoringKey, type TopicRow, topicCodec, topicKey, topicOf } from '../../topics/table.ts';
import type { Kept } from '../../topics/undo.ts';
import { SnapshotFolder } from '../folder.ts';
import type { SavedTopic } from '../format.ts';
import { indexesOf } from '../live-topics.ts';
import type { ShardPlan } from '../restore-plan.ts';
import { withPin } from '../scheduled/pins.ts';
import { type FoundTopic, findTopic } from './find.ts';
import { nameTakenError, planRestore, type RestorePlan, type RestoreRequest } from './plan-restore.ts';
import { reportOn } from './report.ts';
import { endedKey, RESTORES, RestoreRow, type TopicRestore } from './restore-row.ts';
import { restoredRow } from './restored-row.ts';
import { findSources } from './shard-sources.ts';
import { deletedSource, type Source, snapshotSource } from './source.ts';
import { undoTopic } from './undo-topic.ts';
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
  /**
   * Gives a copy what the brokers keep for its original, before it is visible. It may be repeated. After an undo, `to`
   * has the original's id, and lacks only what was deleted by itself.
   * @param snapshot the last one that has the original. @returns notes
   */
  restoreState(original: SavedTopic, snapshot: FoundTopic | undefined, to: Topic, isDryRun: boolean): Promise<string[]>;
  /** The bytes that still fit on an instance, as far as the node can tell. */
  roomOn(instance: string): Promise<number>;
  /** Names the readers that an undo cannot take back. @param ends by shard: where the restored records end */
  passedReaders(topic: string, ends: ReadonlyMap<number, number>): Promise<string[]>;
}

/** Tries of an undo, while clients create the topic again or change it. */
const MAX_UNDO_TRIES = 10;
/** How many snapshots an undo searches for its topic, which may be too new for any, and for how long. */
const UNDO_SNAPSHOTS = 2;
const UNDO_STATE_MS = 10_000;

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
  async start(request: RestoreRequest): Promise<TopicRestore> {
    const { storage } = this.#options;
    const { topic, as = topic, isDryRun } = request;
    if (isInternal(topic)) throw new StorageError('TOPIC_INVALID', `brokers keep their state in ${topic}`);
    const known = await this.status(as);
    if (known?.state === 'running' && [known.from.name, known.from.id].includes(topic) && !isDryRun) return known;
    for (let tries = 1; ; tries++) {
      const plan = planRestore(request, await storage.services.keptTopics.list(topic));
      if (plan.kind !== 'undo') return await this.#startCopy(request, plan);
      try {
        const undone = await undoTopic(storage, plan.kept, isDryRun);
        const ends = plan.kept.heads.flatMap((head, at) =>
          keptFrom(head) < head.logStart ? [[at, head.logStart] as const] : [],
        );
        const more = [
          this.#undoState(plan.kept, isDryRun === true),
          this.#options.passedReaders(undone.name, new Map(ends)),
        ];
        return { ...undone, notes: [undone.notes, ...(await Promise.all(more))].flat() };
      } catch (error) {
        if (!isStorageError(error, 'META_GUARD_FAILED') || tries >= MAX_UNDO_TRIES) throw error;
      }
    }
  }

  /** The topic is back by now, so this must not fail for want of the snapshots. @returns notes */
  async #undoState({ row, at }: Kept, isDryRun: boolean): Promise<string[]> {
    const { storage, cluster, withStore, restoreState } = this.#options;
    const { meta, clock } = this.#environment;
    const restoring = withStore(async (store) => {
      const found = await findTopic(store, { meta, cluster }, ({ id }) => id === row.id, at, UNDO_SNAPSHOTS);
      return found ? await restoreState(found.saved, found, topicOf(row, storage.policy), isDryRun) : [];
    });
    const why = await settlesWithin(clock, UNDO_STATE_MS, restoring).then(
      (isDone) => !isDone && 'no answer in time',
      errorMessage,
    );
    return why ? [`Could not look for deleted schemas in the snapshots: ${why}.`] : await restoring;
  }

  async #startCopy(request: RestoreRequest, plan: RestorePlan): Promise<TopicRestore> {
    const { storage, withStore, restoreState, mayRun } = this.#options;
    const { meta, random, nodeId } = this.#environment;
    const planned = await withStore(async (store): Promise<TopicRestore> => {
      const { source, found } = await this.#find(store, request.topic, plan);
      const { saved, takenAt } = source;
      const { as: name = saved.name, isDryRun } = request;
      if ((await this.status(name))?.state === 'running' || (await storage.hasTopic(name)))
        throw nameTakenError(name, request, plan);
      const snapshot = plan.kind === 'snapshot' &&
        found && { cluster: found.folder.cluster, snapshot: found.manifest.name };
      const from = { name: saved.name, id: saved.id, takenAt, ...snapshot };
      const row = this.#rowOf(saved, { id: random.uuid(), name });
      await storage.createTopic(name, { overrides: { ...row.overrides, shards: row.shards }, validateOnly: true });
      const plans: ShardPlan[] = [];
      for (const shard of indexesOf(row)) plans.push((await findSources(this.#environment, source, shard)).plan);
      const report = reportOn(saved, row, plans, plan.kind === 'snapshot');
      await this.#checkRoom(topicOf(row, storage.policy), report.bytes);
      const state = isDryRun ? await restoreState(saved, found, topicOf(row, storage.policy), true) : [];
      const counts = { copiedBytes: 0, node: mayRun ? nodeId : 0, tries: 0, failures: 0 };
      const notes = [...state, ...report.notes];
      return { name, id: row.id, from, state: 'planned', shards: row.shards, ...report, notes, ...counts };
    });
    if (request.isDryRun) return planned;
    await storage.services.releaseName(planned.name);
    const job = new RestoreRow({ meta, random }, planned);
    await job
      .change({ state: 'running' }, { guards: [{ key: topicKey(planned.name), revision: 0 }] })
      .catch((error: unknown) => {
        throw isStorageError(error, 'FENCED', 'META_GUARD_FAILED') ? nameTakenError(planned.name, request) : error;
      });
    if (mayRun) void this.#run(job);
    return job.value;
  }

  async #checkRoom({ name, settings: { engine } }: Topic, bytes: number): Promise<void> {
    const room = await this.#options.roomOn(engine);
    if (bytes <= room) return;
    throw new StorageError(
      'DISK_FULL',
      `the copy ${name} needs ${bytes} bytes, and ${engine} has room for ${Math.floor(room)}`,
      {
        hint: 'Add space, or erase another topic. A full disk would end the undo of all deleted topics',
        retryable: false,
      },
    );
  }

  /** @throws SNAPSHOT_UNKNOWN */
  async #find(
    store: BlobStore,
    name: string,
    plan: RestorePlan,
  ): Promise<{ source: Source; found?: FoundTopic | undefined }> {
    const { meta } = this.#environment;
    const { storage, cluster } = this.#options;
    if (plan.kind !== 'snapshot') {
      const source = await deletedSource(meta, storage.policy, await this.#whenEnded(plan.kept.row));
      const isSame = ({ id }: SavedTopic): boolean => id === source.saved.id;
      return { source, found: await findTopic(store, { meta, cluster }, isSame, source.takenAt) };
    }
    const upTo = (until?: number) => findTopic(store, { meta, cluster }, (saved) => saved.name === name, until);
    const removedAt = plan.until === undefined && (await storage.services.keptTopics.lastRemovalAt(name));
    const found = (removedAt && (await upTo(removedAt))) || (await upTo(plan.until));
    if (found !== undefined) return { source: await snapshotSource(meta, found), found };
    const when = plan.until === undefined ? '' : ` up to ${new Date(plan.until).toISOString()}`;
    throw new RobustError('SNAPSHOT_UNKNOWN', `no snapshot${when} has the topic ${name}`, {
      hint: 'Check the name. `robust-server topic restore` lists what can be brought back, and `snapshot ls` the snapshots',
    });
  }

  /** Waits briefly for the owners of a deleted topic's shards to record where those ended. */
  async #whenEnded(row: TopicRow): Promise<Kept> {
    const { keptTopics } = this.#options.storage.services;
    await (row.undo?.deletedAt === undefined ? keptTopics.untilApplied(row) : untilSealed(this.#environment, row.id));
    return await this.#deleted(row.name, row.id);
  }

  /** @throws TOPIC_UNKNOWN */
  async #deleted(name: string, id: string): Promise<Kept> {
    const kept = (await this.#options.storage.services.keptTopics.list(name)).find(({ row }) => row.id === id);
    if (kept?.deletedAt !== undefined) return kept;
    throw new RobustError('TOPIC_UNKNOWN', 'the deleted topic has been erased, has expired or has been restored');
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

  /** Never rejects. After an error that may pass, the next poll tries again. */
  async #run(job: RestoreRow): Promise<void> {
    const { clock, logger, nodeId } = this.#environment;
    const { name, id, shards, tries } = job.value;
    if (this.running.has(name)) return;
    this.running.add(name);
    try {
      await job.change({ node: nodeId, tries: tries + 1 });
      await this.#options.withStore((store) => this.#attempt(job, store));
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

  async #attempt(job: RestoreRow, store: BlobStore): Promise<void> {
    const { cluster } = this.#options;
    const { meta, clock } = this.#environment;
    const { id, snapshot, cluster: owner = cluster } = job.value.from;
    const folder = new SnapshotFolder(store, owner);
    if (snapshot === undefined) {
      const kept = await this.#deleted(job.value.from.name, id);
      const { source, found } = await this.#find(store, id, { kind: 'deleted', kept });
      return await this.#write(job, folder, source, found);
    }
    await withPin(folder, snapshot, clock, async () => {
      const manifest = await folder.manifest(snapshot);
      const topics = await Array.fromAsync(folder.topics(manifest));
      const saved = topics.find((one) => one.id === id);
      if (saved === undefined) throw new RobustError('SNAPSHOT_UNKNOWN', `snapshot ${snapshot} was replaced`);
      const found = { folder, manifest, topics, saved };
      await this.#write(job, folder, await snapshotSource(meta, found), found);
    });
  }

  async #write(job: RestoreRow, folder: SnapshotFolder, source: Source, found: FoundTopic | undefined): Promise<void> {
    const { storage, signal, restoreState } = this.#options;
    const { meta, clock, holds } = this.#environment;
    const [{ name, id }, { saved, takenAt }] = [job.value, source];
    const row = this.#rowOf(saved, job.value);
    const topic = topicOf(row, storage.policy);
    // the last topic with this name, whose offsets clients may still have
    const [last] = await storage.services.keptTopics.list(name);
    const used = last?.row.id === saved.id ? (await deletedSource(meta, storage.policy, last)).saved.shards : undefined;
    const ends = await writeShards({ ...source, used, environment: this.#environment, folder, job, topic, signal });
    const notes = [...(await restoreState(saved, found, topic, false)), ...job.value.notes];
    for (const owner of holds.owners()) await owner.beforeCreate(name);
    const annotations = {
      ...restoreAnnotations(ends),
      ...restoreTimeAnnotation(clock.wall()),
      ...originalAnnotation(saved, takenAt),
    };
    const puts = [
      {
        key: topicKey(name),
        value: topicCodec.encode({ ...row, overrides: mergeOverrides(row.overrides, { annotations }) }),
      },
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
  }
}

function mayPass(error: unknown): boolean {
  // a segment may have been merged or moved since it was looked up
  return (
    (error instanceof RobustError && error.retryable) || isStorageError(error, 'SEGMENT_UNKNOWN', 'FENCED', 'TIMEOUT')
  );
}
