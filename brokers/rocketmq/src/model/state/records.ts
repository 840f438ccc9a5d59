/**
 * The records of `__robust.rocketmq`. A key is a letter and its parts, joined by U+0000. Values use Meta's row format.
 *
 *     h message id               a half message: length u32 | row | a batch with its record
 *     c message id               the number of checks, and whether it is committed
 *     o group, topic id, shard   the offset of the next message
 *     l group, topic id, shard   the client that has locked the queue
 */

import {
  checkedCodec,
  keyOf,
  SEPARATOR,
  type StateRecord,
  unknownRecord,
} from '@robustmq/broker-common/internal/state';
import { unpooledCopy } from '@robustmq/core/internal/runtime';
import type { HalfMetadata, ShardRef } from './commands.ts';

export interface Half {
  readonly about: HalfMetadata;
  readonly storedAt: number;
  readonly checkAt: number;
  readonly batch: Uint8Array;
}

export interface Progress {
  readonly checks: number;
  readonly isCommitted: boolean;
}

export type ReadRecord =
  | { readonly kind: 'half'; readonly id: string; readonly half: Half | null }
  | { readonly kind: 'progress'; readonly id: string; readonly progress: Progress | null }
  | { readonly kind: 'offset'; readonly group: string; readonly place: ShardRef; readonly offset: number | null }
  | { readonly kind: 'lock'; readonly group: string; readonly place: ShardRef; readonly clientId: string | null };

export function halfRecord(id: string, half: Half | null): StateRecord {
  if (half === null) return { key: keyOf('h', id), value: null };
  const { batch, ...rest } = half;
  const row = halfCodec.encode(rest);
  const length = Buffer.alloc(4);
  length.writeUInt32BE(row.length);
  return { key: keyOf('h', id), value: Buffer.concat([length, row, batch]) };
}

export function progressRecord(id: string, progress: Progress | null): StateRecord {
  return { key: keyOf('c', id), value: progress && progressCodec.encode(progress) };
}

export function offsetRecord(group: string, place: ShardRef, offset: number | null): StateRecord {
  return { key: keyOf('o', group, placeKey(place)), value: offset === null ? null : offsetCodec.encode({ offset }) };
}

export function lockRecord(group: string, place: ShardRef, clientId: string | null): StateRecord {
  return { key: keyOf('l', group, placeKey(place)), value: clientId === null ? null : lockCodec.encode({ clientId }) };
}

export function placeKey({ topicId, shard }: ShardRef): string {
  return keyOf(topicId, shard);
}

/** @throws CORRUPT, FORMAT_TOO_NEW */
export function readRecord({ key, value }: StateRecord): ReadRecord {
  const [letter, id = '', topicId = '', shard] = key.split(SEPARATOR);
  const place = { topicId, shard: Number(shard) };
  switch (letter) {
    case 'h':
      return { kind: 'half', id, half: value && halfOf(value, key) };
    case 'c':
      return { kind: 'progress', id, progress: value && progressCodec.decode(value, key) };
    case 'o':
      return { kind: 'offset', group: id, place, offset: value && offsetCodec.decode(value, key).offset };
    case 'l':
      return { kind: 'lock', group: id, place, clientId: value && lockCodec.decode(value, key).clientId };
    default:
      throw unknownRecord(letter, 'the state of RocketMQ');
  }
}

function halfOf(value: Uint8Array, key: string): Half {
  const end = value.length < 4 ? 0 : 4 + new DataView(value.buffer, value.byteOffset).getUint32(0);
  return { ...halfCodec.decode(value.subarray(4, end), key), batch: unpooledCopy(value.subarray(end)) };
}

const halfCodec = checkedCodec<Omit<Half, 'batch'>>(
  'h',
  ({ about, checkAt }) => Boolean(about) && Number.isFinite(checkAt),
);
const progressCodec = checkedCodec<Progress>('c', ({ checks }) => Number.isSafeInteger(checks));
const offsetCodec = checkedCodec<{ readonly offset: number }>('o', ({ offset }) => Number.isSafeInteger(offset));
const lockCodec = checkedCodec<{ readonly clientId: string }>('l', ({ clientId }) => typeof clientId === 'string');
