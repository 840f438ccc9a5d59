/** The hashes under which a message is indexed. They are stored, so they must not change. */
import { isUtf8 } from 'node:buffer';
import type { RecordCursor } from '@robustmq/core/internal/batch';
import { ID, KEYS } from './record.ts';

/** Another protocol's record may have a key of millions of words. Every lookup reads such a record instead. */
const MAX_KEY_BYTES = 32_768;
const OVERSIZED = 0;
const SPACE = 0x20;
const FNV_BASIS = 0x811c9dc5 | 0;

/** Appends the hashes of the id and the keys that `toStored` reads from the record. */
export function hashRecord(cursor: RecordCursor, hashes: number[]): void {
  let keys = cursor.key;
  let id: Uint8Array | null = null;
  for (const { key, value } of cursor.headers()) {
    if (key === KEYS && value !== null && isUtf8(value)) keys = value;
    // only a repeated header has to be validated, because a needless hash is harmless
    else if (key === ID && value !== null && (id === null || isUtf8(value))) id = value;
  }
  if (keys !== null) hashWords(keys, hashes);
  if (id !== null) hashWords(id, hashes);
}

/** A message with this key, or with this id in its header, is indexed under one of these. */
export function hashesFor(keyOrId: string): number[] {
  const hashes = [OVERSIZED];
  if (!keyOrId.includes(' ')) hashWords(Buffer.from(keyOrId), hashes);
  return hashes;
}

/** Appends the signed 32-bit FNV-1a hash of each word. */
function hashWords(text: Uint8Array, hashes: number[]): void {
  if (text.length > MAX_KEY_BYTES) {
    hashes.push(OVERSIZED);
    return;
  }
  for (let at = 0; at < text.length; at++) {
    const start = at;
    let hash = FNV_BASIS;
    for (; at < text.length && text[at] !== SPACE; at++) hash = Math.imul(hash ^ (text[at] ?? 0), 0x01000193);
    if (at > start) hashes.push(hash);
  }
}
