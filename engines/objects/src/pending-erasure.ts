/** Finds, from Meta alone, the bytes in the store that no segment needs any more. */
import type { PendingErasure } from '@robustmq/core';
import type { Environment } from './environment.ts';
import { LOG_HEADER_BYTES } from './log/log-object.ts';
import {
  DEAD_PREFIX,
  OBJECT_PREFIX,
  objectCodec,
  type Place,
  POINTER_PREFIX,
  pointerCodec,
  SEGMENT_PREFIX,
  segmentCodec,
} from './meta/rows.ts';

type Meta = Environment['meta'];

/** `ObjectRow.bytes`, by object. */
type Sizes = ReadonlyMap<string, number | undefined>;

interface Image {
  readonly id: string;
  readonly place: Place;
}

/** Objects are read first, so that data which is added during the scan is never taken for deleted data. */
export async function pendingErasure(meta: Meta): Promise<PendingErasure> {
  const sizes = new Map<string, number | undefined>();
  for await (const { key, value } of meta.rows(OBJECT_PREFIX))
    sizes.set(key.slice(OBJECT_PREFIX.length), objectCodec.decode(value, key).bytes);
  const unused = new Set(sizes.keys());
  let bytes = await unusedLogBytes(meta, sizes, unused);
  const images = new Map<string, Image[]>();
  for await (const { key, value } of meta.rows(SEGMENT_PREFIX)) {
    const { place, stateObject } = segmentCodec.decode(value, key);
    if (stateObject !== undefined) unused.delete(stateObject.object);
    if (place === undefined || !sizes.has(place.object)) continue;
    unused.delete(place.object);
    if (place.from === undefined && place.bytes === place.objectBytes) continue;
    const known = images.get(place.object) ?? [];
    images.set(place.object, known);
    known.push({ id: key.slice(SEGMENT_PREFIX.length), place });
  }
  const neighbors: string[] = [];
  for (const [object, inObject] of images) {
    const deleted = deletedBytes(inObject, sizes.get(object));
    if (deleted <= 0) continue;
    bytes += deleted;
    for (const { id } of inObject) neighbors.push(id);
  }
  for (const object of unused) bytes += sizes.get(object) ?? 0;
  let objects = unused.size;
  // an ended session may have left objects that have no row
  for await (const _ of meta.rows(DEAD_PREFIX)) objects++;
  return { bytes, objects, neighbors };
}

/** The bytes of runs that are gone from write-ahead objects still in use. Removes these objects from `unused`. */
async function unusedLogBytes(meta: Meta, sizes: Sizes, unused: Set<string>): Promise<number> {
  const flushes = new Set<string>();
  const inUse = new Map<string, { end: number; needed: number }>();
  for await (const { key, value } of meta.rows(POINTER_PREFIX)) {
    const { object, from = 0, objectBytes, bytes, indexBytes } = pointerCodec.decode(value, key);
    unused.delete(object);
    const size = sizes.get(object);
    if (!sizes.has(object) || from >= (size ?? Number.POSITIVE_INFINITY)) continue;
    const log = inUse.get(object) ?? { end: size ?? 0, needed: 0 };
    inUse.set(object, log);
    log.end = Math.max(log.end, from + objectBytes);
    log.needed += bytes + indexBytes + (flushes.has(`${object} ${from}`) ? 0 : LOG_HEADER_BYTES);
    flushes.add(`${object} ${from}`);
  }
  return [...inUse.values()].reduce((sum, { end, needed }) => sum + Math.max(0, end - needed), 0);
}

/** @param size if the object's row has none, the images show how far it reaches */
function deletedBytes(images: readonly Image[], size: number | undefined): number {
  const end = size ?? images.reduce((max, { place }) => Math.max(max, (place.from ?? 0) + place.objectBytes), 0);
  return images.reduce((left, { place }) => ((place.from ?? 0) < end ? left - place.bytes : left), end);
}
