/**
 * Deletes unreferenced objects. It never lists the store, because a LIST may be stale and costs money: Meta knows every
 * object that a session has put, planned to put, or reserved a number for.
 *
 * This is safe because references are only added under the guard of a session's row. An ended session cannot add
 * references, so any of its objects that is unreferenced after that is garbage. Rows are read in the order objects,
 * runs, segments, so a reference that existed when the object's row was read is either seen or permanently gone. The
 * live sessions are read after the objects, because an ended session never resumes. Requests of an ended session may
 * still arrive, so its orphans are deleted `orphanGraceMs` after it ended. They may hold deleted records, so the first
 * erasure check before that deletes them too.
 */

import { isStorageError } from '@robustmq/core';
import { deletionTime } from '@robustmq/core/internal/runtime';
import type { Compaction } from './compaction.ts';
import type { Environment } from './environment.ts';
import { logObject, probeObjects, workFolder } from './keys.ts';
import {
  DEAD_PREFIX,
  deadCodec,
  OBJECT_PREFIX,
  objectCodec,
  objectKey,
  POINTER_PREFIX,
  pointerCodec,
  SEGMENT_PREFIX,
  SESSION_PREFIX,
  segmentCodec,
  sessionCodec,
  UNLISTED_PREFIX,
} from './meta/rows.ts';
import type { AbandonedUploads, SessionWatch } from './session-watch.ts';
import { FileSizes, type StoredObject } from './stored/file-sizes.ts';

interface References {
  /** For each object, the uids of the segments that reference it. */
  readonly users: ReadonlyMap<string, ReadonlySet<string>>;
  /** By segment uid: runs whose rows were left behind when the segment was deleted or compacted. */
  readonly leftovers: ReadonlyMap<string, readonly { readonly object: string; readonly base: number }[]>;
  /** Segments that an ended session sealed but did not compact. */
  readonly sealed: readonly { readonly id: string; readonly bytes: number }[];
}

/** How often to check for nodes that are removed or down, which leave objects behind. */
const NODE_CHECK_INTERVAL_MS = 60 * 1000;
/**
 * The longest interval between full scans, which find this node's objects whose references another node has dropped. A
 * shorter `orphanGraceMs` replaces it.
 */
const SCAN_INTERVAL_MS = 6 * 60 * 60 * 1000;
/** While other nodes use the instance, scans are more frequent, but together take at most this share of the time. */
const SCAN_TIME_SHARE = 1 / 100;
const MIN_SCAN_INTERVAL_MS = 60 * 1000;
/** More than the store's limit for housekeeping requests, because each deletion also waits for Meta. */
const DELETES_AT_ONCE = 8;
/** Deleting ends for the round after this many refusals, so that they do not use up the requests for compaction. */
const MAX_FAILED_DELETES = 20;

export class Sweeper {
  /** The number of objects deleted so far. */
  deleted = 0;
  /** Since when no round has deleted all garbage, in monotonic ms. Infinite if the last one did. */
  dueSince: number = Number.POSITIVE_INFINITY;
  /** Which data of other sessions is kept, because a newer copy of Meta may still need it. */
  sparesOthers: 'all' | 'unknown' | undefined;
  readonly #environment: Environment;
  readonly #compaction: Compaction;
  readonly #sessions: SessionWatch;
  readonly #fileSizes: FileSizes;
  readonly #orphanGraceMs: number;
  /** For each unfinished sweep of an ended session: the orphans already deleted. */
  readonly #swept = new Map<string, Set<string>>();
  /** The calls of {@link expedite} that no complete scan has followed. */
  #pendingExpedites = 0;
  /** The wall time of the last erasure check. */
  #expeditedAt = Number.NEGATIVE_INFINITY;
  #nodesCheckedAt = Number.NEGATIVE_INFINITY;
  #scannedAt = Number.NEGATIVE_INFINITY;
  #scanTookMs = 0;
  #hasSpared: Sweeper['sparesOthers'];
  #liveSessionCount = 1;

  constructor(environment: Environment, compaction: Compaction, sessions: SessionWatch, orphanGraceMs: number) {
    this.#environment = environment;
    this.#compaction = compaction;
    this.#sessions = sessions;
    this.#fileSizes = new FileSizes(environment);
    this.#orphanGraceMs = orphanGraceMs;
  }

  /** @returns requests made to the store */
  async run(requests: number, signal: AbortSignal): Promise<number> {
    const now = this.#environment.clock.monotonic();
    const expedites = this.#pendingExpedites;
    if (now - this.#nodesCheckedAt >= NODE_CHECK_INTERVAL_MS) {
      this.#nodesCheckedAt = now;
      await this.#sessions.check();
      this.#liveSessionCount = (await this.#liveSessions()).size;
    }
    if (expedites > 0 || this.#hasSpared !== this.sparesOthers || now - this.#scannedAt >= this.#scanIntervalMs) {
      await this.#scan(this.sparesOthers);
      this.#hasSpared = this.sparesOthers;
      this.#scannedAt = now;
      this.#scanTookMs = this.#environment.clock.monotonic() - now;
    }
    if (expedites > 0) this.#environment.objects.expedite();
    this.#pendingExpedites -= expedites;
    let used = await this.deleteGarbage(requests, signal);
    if (used < requests && (await this.#cleanUp())) used++;
    if (!this.sparesOthers) used += await this.#deleteOrphans(requests - used, signal);
    return used + (await this.#fileSizes.measure(requests - used, signal));
  }

  get #scanIntervalMs(): number {
    const longest = Math.min(SCAN_INTERVAL_MS, this.#orphanGraceMs);
    if (this.#liveSessionCount <= 1) return longest;
    const affordable = (this.#scanTookMs * this.#liveSessionCount) / SCAN_TIME_SHARE;
    return Math.min(longest, Math.max(MIN_SCAN_INTERVAL_MS, affordable));
  }

  /** Makes the next round scan all rows, and delete what interrupted uploads have left. */
  expedite(): void {
    this.#pendingExpedites++;
    this.#expeditedAt = deletionTime(this.#environment.clock);
  }

  /** Deletes all garbage and orphans now. A request that is still under way may then recreate an orphan. */
  async purge(signal: AbortSignal): Promise<void> {
    await this.#sessions.check();
    await this.#scan();
    this.#environment.objects.ignoreLatePuts();
    await this.deleteGarbage(Number.POSITIVE_INFINITY, signal);
    await this.#deleteOrphans(Number.POSITIVE_INFINITY, signal, 0);
  }

  /** @returns whether a request was made to the store */
  async #cleanUp(): Promise<boolean> {
    const { hasFiles, store, logger } = this.#environment;
    if (!hasFiles) return false;
    try {
      return await store.tidyUp({ priority: 'upkeep' });
    } catch (error) {
      if (!isStorageError(error, 'CLOSED'))
        logger.warn({ err: error }, 'could not delete orphans of failed writes yet');
      return true;
    }
  }

  /** @returns requests made to the store */
  async deleteGarbage(requests: number, signal: AbortSignal): Promise<number> {
    const { objects, clock, logger } = this.#environment;
    const startedAt = clock.monotonic();
    const garbage = objects.takeGarbage(startedAt);
    let [used, failures] = [0, 0];
    let isAllTaken = false;
    const work = async (): Promise<void> => {
      while (used < requests && failures < MAX_FAILED_DELETES && !signal.aborted) {
        const next = garbage.next();
        if (next.done === true) {
          isAllTaken = true;
          return;
        }
        used++;
        try {
          const made = await this.#delete(next.value, objects.mayReappear(next.value));
          used += made - 1;
        } catch (error) {
          failures++;
          objects.requeueGarbage(next.value);
          if (stopsSweep(error)) return;
          logger.warn({ object: next.value, err: error }, 'an object could not be deleted yet');
          // the store is unavailable, and each further attempt would wait as long
          if (isStorageError(error) && error.retryable) return;
        }
      }
    };
    await Promise.all(Array.from({ length: DELETES_AT_ONCE }, work));
    this.dueSince = isAllTaken && failures === 0 ? Number.POSITIVE_INFINITY : Math.min(this.dueSince, startedAt);
    return used;
  }

  /**
   * Deletes the object before its row, so that it cannot be forgotten. The row stays while a late put may create the
   * object again.
   * @returns requests made to the store
   */
  async #delete(object: string, mayReappear: boolean): Promise<number> {
    const { names, store, meta, random } = this.#environment;
    await this.#environment.deletable();
    const key = objectKey(object);
    const entry = await meta.get(key);
    const row = entry && objectCodec.decode(entry.value, key);
    const upload = row?.upload;
    if (upload !== undefined) {
      await store.abortUpload(names.keyOf(object), upload, { priority: 'upkeep' });
    }
    await store.delete(names.keyOf(object), { priority: 'upkeep' });
    this.#environment.forget(object);
    if (!mayReappear) {
      this.#environment.session.gone(object);
      if (entry !== undefined) await meta.commit({ id: random.uuid(), deletes: [key] });
    } else if (entry !== undefined && row !== undefined && (row.bytes ?? 0) > 0) {
      await this.#replace(key, entry.revision, objectCodec.encode({ ...row, bytes: 0 }));
    }
    this.deleted++;
    return upload === undefined ? 1 : 2;
  }

  /** Does nothing if another node has changed or deleted the row. */
  async #replace(key: string, revision: number, value: Uint8Array): Promise<void> {
    const { meta, random } = this.#environment;
    await meta.commit({ id: random.uuid(), guards: [{ key, revision }], puts: [{ key, value }] });
  }

  /**
   * Scans all rows to find which objects of ended sessions are still referenced, and which work was left unfinished.
   */
  async #scan(sparesOthers?: Sweeper['sparesOthers']): Promise<void> {
    const { meta, objects, session } = this.#environment;
    const stored: StoredObject[] = [];
    const own = new Set<string>();
    for await (const entry of meta.rows(OBJECT_PREFIX)) {
      const row = objectCodec.decode(entry.value, entry.key);
      const object = entry.key.slice(OBJECT_PREFIX.length);
      if (objects.isOwnFile(object)) own.add(object);
      // for this session, include only objects whose rows have all been committed
      if (row.state === 'stored' && (row.life !== session.name || objects.isKnown(object)))
        stored.push({ object, row, revision: entry.revision });
    }
    const alive = await this.#liveSessions();
    const references = await this.#references(alive);
    const inUse: StoredObject[] = [];
    for (const found of stored) {
      const { object, row, revision } = found;
      const mayHaveUnknownAppends = this.#environment.hasFiles && row.kind === 'log' && !row.isFinal;
      if (sparesOthers && row.life !== session.name && (sparesOthers === 'all' || mayHaveUnknownAppends)) continue;
      const mayGetReferences = row.isFinal !== true && revision >= (alive.get(row.life) ?? Number.POSITIVE_INFINITY);
      if ((row.life !== session.name && mayGetReferences) || own.has(object)) continue;
      if (row.strayed === true && !objects.isKnown(object)) this.#environment.mayArriveLate(object);
      objects.stored(object, references.users.get(object) ?? []);
      if (references.users.has(object)) inUse.push(found);
    }
    this.#fileSizes.found(inUse);
    for (const [uid, left] of references.leftovers) await this.#compaction.dropRuns(uid, left);
    for (const { id, bytes } of references.sealed) this.#compaction.add(id, bytes);
  }

  async #references(alive: ReadonlyMap<string, number>): Promise<References> {
    const { meta } = this.#environment;
    const users = new Map<string, Set<string>>();
    const use = (object: string, uid: string): void => {
      const known = users.get(object);
      if (known === undefined) users.set(object, new Set([uid]));
      else known.add(uid);
    };
    const runs = new Map<string, { readonly object: string; readonly base: number; readonly bytes: number }[]>();
    for await (const entry of meta.rows(POINTER_PREFIX)) {
      const { object, base, bytes } = pointerCodec.decode(entry.value, entry.key);
      const uid = entry.key.slice(POINTER_PREFIX.length, entry.key.lastIndexOf('/'));
      use(object, uid);
      const known = runs.get(uid);
      if (known === undefined) runs.set(uid, [{ object, base, bytes }]);
      else known.push({ object, base, bytes });
    }
    const sealed: { readonly id: string; readonly bytes: number }[] = [];
    for await (const entry of meta.rows(SEGMENT_PREFIX)) {
      const row = segmentCodec.decode(entry.value, entry.key);
      if (row.place !== undefined) {
        use(row.place.object, row.uid);
        continue;
      }
      if (row.stateObject !== undefined) use(row.stateObject.object, row.uid);
      const bytes = (runs.get(row.uid) ?? []).reduce((sum, run) => sum + run.bytes, 0);
      if (row.end >= 0 && !alive.has(row.life)) sealed.push({ id: entry.key.slice(SEGMENT_PREFIX.length), bytes });
      runs.delete(row.uid);
    }
    for await (const { key } of meta.rows(UNLISTED_PREFIX)) runs.delete(key.slice(UNLISTED_PREFIX.length));
    return { users, leftovers: runs, sealed };
  }

  /** Deletes the objects that ended or suspended sessions may have put without committing a reference. */
  async #deleteOrphans(requests: number, signal: AbortSignal, graceMs = this.#orphanGraceMs): Promise<number> {
    let used = 0;
    const due = await this.#dueSessions(graceMs);
    // forget sessions that this or another node has finished sweeping
    for (const sweep of this.#swept.keys()) if (!due.has(sweep)) this.#swept.delete(sweep);
    for (const [sweep, uploads] of due) {
      const { name, uid, mayReappear } = uploads;
      try {
        const orphans = await this.#orphansOf(uploads);
        if (uploads.state === 'suspended' && !(await uploads.isStillSuspended())) continue;
        const swept = this.#swept.get(sweep) ?? new Set();
        this.#swept.set(sweep, swept);
        for (const object of orphans) {
          if (swept.has(object)) continue;
          if (used >= requests || signal.aborted) return used;
          used += await this.#delete(object, mayReappear);
          swept.add(object);
        }
        const { hasFiles, store, names } = this.#environment;
        if (hasFiles) {
          if (used >= requests || signal.aborted) return used;
          used++;
          await this.#environment.deletable();
          await store.deleteFolder(names.keyOf(workFolder(name, uid)), { priority: 'upkeep' });
        }
        await uploads.markDeleted();
      } catch (error) {
        if (stopsSweep(error)) return used;
        // continue with the orphans of the other sessions
        this.#environment.logger.warn({ life: name, err: error }, 'could not delete orphans of an earlier process yet');
      }
    }
    return used;
  }

  /**
   * Returns a session's possible orphans: its probe objects, its planned objects, and reserved log numbers that Meta
   * does not record as stored. A suspended session may still use its probes and state objects, which hold no records.
   */
  async #orphansOf({ state, name, uid, settled, reserved }: AbandonedUploads): Promise<string[]> {
    const { meta } = this.#environment;
    const hasEnded = state === 'ended';
    const orphans = new Set(hasEnded ? probeObjects(name, uid) : []);
    for (let number = settled; number < reserved; number++) orphans.add(logObject(name, uid, number));
    for await (const entry of meta.rows(OBJECT_PREFIX)) {
      const row = objectCodec.decode(entry.value, entry.key);
      const object = entry.key.slice(OBJECT_PREFIX.length);
      // a takeover adopts the session's objects under another name
      if (row.life === name && row.state === 'planned' && (hasEnded || row.kind !== 'state')) orphans.add(object);
      else orphans.delete(object);
    }
    return [...orphans];
  }

  /** The sessions whose orphans are to be deleted now. A session's two sweeps have different keys. */
  async #dueSessions(graceMs: number): Promise<Map<string, AbandonedUploads>> {
    const { meta, clock, random } = this.#environment;
    const due = new Map(this.#sessions.abandoned);
    for await (const { key, value, revision } of meta.rows(DEAD_PREFIX)) {
      const row = deadCodec.decode(value, key);
      const mayReappear = deletionTime(clock) - row.fencedAt < graceMs;
      if (mayReappear && (row.isErased === true || row.fencedAt > this.#expeditedAt)) continue;
      const markDeleted = (): Promise<unknown> =>
        mayReappear
          ? this.#replace(key, revision, deadCodec.encode({ ...row, isErased: true }))
          : meta.commit({ id: random.uuid(), deletes: [key] });
      const name = key.slice(DEAD_PREFIX.length);
      due.set(`${key} ${mayReappear}`, { ...row, state: 'ended', name, mayReappear, markDeleted });
    }
    return due;
  }

  /** By name, the revision of the session's row. It is above that of every object stored before a suspension. */
  async #liveSessions(): Promise<Map<string, number>> {
    const alive = new Map<string, number>();
    for await (const entry of this.#environment.meta.rows(SESSION_PREFIX)) {
      const { life, uid } = sessionCodec.decode(entry.value, entry.key);
      if (uid !== '') alive.set(`${entry.key.slice(SESSION_PREFIX.length)}-${life}`, entry.revision);
    }
    return alive;
  }
}

/** Whether the error would also stop all further deletions. */
function stopsSweep(error: unknown): boolean {
  return isStorageError(error, 'CLOSED') || isStorageError(error, 'INSTANCE_CHANGED');
}
