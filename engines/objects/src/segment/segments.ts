import {
  isStorageError,
  type SegmentCheckpoint,
  type SegmentReader,
  type SegmentState,
  StorageError,
} from '@robustmq/core';
import type { Environment } from '../environment.ts';
import { stateObject } from '../keys.ts';
import {
  checkpointCodec,
  checkpointKey,
  objectCodec,
  objectKey,
  type Place,
  type PointerRow,
  pointerCodec,
  pointerKey,
  pointerPrefix,
  type SegmentRow,
  segmentCodec,
  segmentKey,
} from '../meta/rows.ts';
import { fencedSessionError } from '../meta/writer-session.ts';
import { planObject, putObject } from '../put-object.ts';
import { appendedKey } from '../read/appended.ts';
import { PointerLog } from './pointers.ts';
import { type Content, SegmentView, ViewReader } from './view.ts';

/**
 * Core's state at the start of a segment is stored in the segment's row up to this size, and in a separate object if it
 * is larger.
 */
export const INLINE_STATE_BYTES: number = 8 * 1024;

export interface FoundSegment {
  readonly row: SegmentRow;
  readonly revision: number;
}

/** Accesses the rows of segments and the data that they point to. */
export class Segments {
  readonly #environment: Environment;
  /** When objects were last evicted, in monotonic ms, oldest first. */
  readonly #evictedAt = new Map<string, number>();

  constructor(environment: Environment) {
    this.#environment = environment;
  }

  async find(id: string): Promise<FoundSegment | undefined> {
    const entry = await this.#environment.meta.get(segmentKey(id));
    if (entry === undefined) return undefined;
    return { row: segmentCodec.decode(entry.value, entry.key), revision: entry.revision };
  }

  /** @throws SEGMENT_UNKNOWN */
  async get(id: string): Promise<FoundSegment> {
    const found = await this.find(id);
    if (found === undefined) throw new StorageError('SEGMENT_UNKNOWN', 'The segment is not in Meta', { where: id });
    return found;
  }

  /**
   * Writes the row if its revision is still `revision` (0 if the row must not exist).
   * @returns the new revision, or `undefined` on a conflict
   * @throws FENCED if another process has taken over from this one
   */
  async replace(id: string, row: SegmentRow, revision: number): Promise<number | undefined> {
    const { meta, session, random, objects } = this.#environment;
    const key = segmentKey(id);
    const puts = [{ key, value: segmentCodec.encode(row) }];
    const { object, strayed } = row.stateObject ?? {};
    if (object !== undefined)
      puts.push({
        key: objectKey(object),
        value: objectCodec.encode({
          kind: 'state',
          state: 'stored',
          life: session.name,
          ...(strayed === true ? { strayed } : {}),
        }),
      });
    const result = await meta.commit({
      id: random.uuid(),
      guards: [{ key, revision }, session.guard],
      puts,
      deletes: row.end < 0 ? [] : [checkpointKey(row.uid)],
    });
    // another process may have put the object, but this one will delete it
    if (object !== undefined && strayed === true) this.#environment.mayArriveLate(object);
    if (object !== undefined && (result.ok || revision === 0)) objects.stored(object, result.ok ? [row.uid] : []);
    // throw, because a retry would find the segment unchanged and loop forever
    if (!result.ok && result.key === session.guard.key) throw fencedSessionError(session.name);
    return result.ok ? result.revision : undefined;
  }

  /**
   * Stores the checkpoint of an open segment whose row is still at `revision`.
   * @throws FENCED, or META_LIMIT if it is too large for a row
   */
  async putCheckpoint(
    id: string,
    { uid, revision }: { readonly uid: string; readonly revision: number },
    { at, state }: SegmentCheckpoint,
  ): Promise<void> {
    const { meta, session, random } = this.#environment;
    const value = checkpointCodec.encode({ at, state: Buffer.from(state).toString('base64') });
    const result = await meta.commit({
      id: random.uuid(),
      guards: [{ key: segmentKey(id), revision }, session.guard],
      puts: [{ key: checkpointKey(uid), value }],
    });
    if (!result.ok) throw new StorageError('FENCED', 'The segment has another owner or was deleted', { where: id });
  }

  async checkpoint(uid: string): Promise<SegmentCheckpoint | undefined> {
    const entry = await this.#environment.meta.get(checkpointKey(uid));
    if (entry === undefined) return undefined;
    const { at, state } = checkpointCodec.decode(entry.value, entry.key);
    return { at, state: Buffer.from(state, 'base64') };
  }

  /** Returns the runs of a segment that are currently in Meta, ordered by offset. */
  async runs(uid: string): Promise<PointerRow[]> {
    const pointers: PointerRow[] = [];
    for await (const entry of this.#environment.meta.rows(pointerPrefix(uid)))
      pointers.push(pointerCodec.decode(entry.value, entry.key));
    return pointers;
  }

  /**
   * Returns all runs of a segment in order. Once an image has replaced the runs, their rows are deleted gradually, so a
   * caller that read the segment's row earlier may find some missing.
   * @returns `undefined` in that case, because the row has changed
   * @throws CORRUPT if a run is missing although the row is unchanged
   */
  async pointers(id: string, { row, revision }: FoundSegment): Promise<PointerRow[] | undefined> {
    const pointers = await this.runs(row.uid);
    let next = row.base;
    let gap: PointerRow | undefined;
    for (const pointer of pointers) {
      if (pointer.base !== next) {
        gap = pointer;
        break;
      }
      next = pointer.next;
    }
    // an open segment ends where its runs end
    if (gap === undefined && (row.end < 0 || row.end === next)) return pointers;
    const now = await this.find(id);
    if (now?.revision !== revision) return undefined;
    const rest = gap === undefined ? `of ${row.end}` : `and from ${gap.base}`;
    throw new StorageError('CORRUPT', `Meta has runs up to ${next} ${rest}`, { where: id });
  }

  /** A segment without a label never counts as empty, because a restore cannot find its later appends. */
  async isEmpty(id: string): Promise<boolean> {
    const row = (await this.find(id))?.row;
    // recovery has found it empty, and deleted it
    if (row === undefined) return true;
    return row.hasLabel === true && (await this.#environment.meta.get(pointerKey(row.uid, row.base))) === undefined;
  }

  log(id: string, base: number, pointers: readonly PointerRow[]): PointerLog {
    return new PointerLog(id, base, pointers, this.#environment.readRuns(id));
  }

  /** @throws SEGMENT_UNKNOWN, SEGMENT_NOT_SEALED, SEGMENT_LOST, CORRUPT */
  async openReader(id: string): Promise<SegmentReader> {
    const { row, content } = await this.#locate(id);
    if (row.end < 0)
      throw new StorageError('SEGMENT_NOT_SEALED', 'An open segment is read through its writer', { where: id });
    return new ViewReader({ base: row.base, end: row.end }, this.view(id, content));
  }

  async evict(id: string, maxAgeMs: number): Promise<void> {
    const { uid, place } = (await this.find(id))?.row ?? {};
    if (maxAgeMs === 0 && uid !== undefined) {
      for (const { object, from } of place ? [place] : await this.runs(uid))
        await this.#environment.forgetIfStored(object, from);
      return;
    }
    // background checks leave runs in the cache, from which compaction can still save them
    if (place === undefined) return;
    const now = this.#environment.clock.monotonic();
    for (const [key, at] of this.#evictedAt) {
      if (now - at < maxAgeMs) break;
      this.#evictedAt.delete(key);
    }
    const key = appendedKey(place.object, place.from);
    if (this.#evictedAt.has(key)) return;
    this.#evictedAt.set(key, now);
    this.#environment.forget(place.object, place.from);
  }

  view(id: string, content: Content): SegmentView {
    return new SegmentView(content, async () => (await this.#locate(id)).content);
  }

  content(row: SegmentRow, log: PointerLog): Extract<Content, { readonly kind: 'runs' }> {
    return { kind: 'runs', log, state: () => this.#state(row) };
  }

  /** Stores a state before the row that points to it is written. @returns the fields for that row */
  async putState(id: string, state: SegmentState): Promise<Pick<SegmentRow, 'state' | 'stateObject'>> {
    if (state.length <= INLINE_STATE_BYTES) return { state: Buffer.from(state).toString('base64') };
    const uid = this.#environment.random.uuid();
    const object = stateObject(id, uid);
    await planObject(this.#environment, object, { kind: 'state', state: 'planned' });
    const mayArriveLate = await putObject(this.#environment, object, [state], uid, {
      for: [{ segment: id, share: 1 }],
    });
    return { stateObject: { object, bytes: state.length, ...(mayArriveLate ? { strayed: true } : {}) } };
  }

  async #locate(id: string): Promise<{ readonly row: SegmentRow; readonly content: Content }> {
    for (;;) {
      const found = await this.get(id);
      const { row } = found;
      if (row.place !== undefined)
        return { row, content: { kind: 'image', image: await this.#openImage(id, row, row.place) } };
      const pointers = await this.pointers(id, found);
      if (pointers !== undefined) return { row, content: this.content(row, this.log(id, row.base, pointers)) };
    }
  }

  async #openImage(id: string, row: SegmentRow, place: Place): Promise<SegmentReader> {
    try {
      return await this.#environment.openImage(id, row, place);
    } catch (error) {
      // throws SEGMENT_UNKNOWN if the object is missing because the segment has been deleted
      if (isStorageError(error, 'SEGMENT_LOST')) await this.get(id);
      throw error;
    }
  }

  async #state(row: SegmentRow): Promise<SegmentState> {
    const { names, store } = this.#environment;
    if (row.stateObject !== undefined)
      return await store.getRange(names.keyOf(row.stateObject.object), 0, row.stateObject.bytes);
    return Buffer.from(row.state ?? '', 'base64');
  }
}
