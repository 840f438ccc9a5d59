/** A request or response between nodes: `length u32` (big-endian), that many bytes of JSON, then raw bytes. */
import { StorageError } from './errors.ts';

export interface NodeMessage<Json> {
  readonly json: Json;
  /** A view into the message, not a copy. */
  readonly data: Uint8Array;
}

const LENGTH_BYTES = 4;

/** @returns the message's buffers; `data` is not copied */
export function encodeNodeMessage(json: unknown, data: readonly Uint8Array[] = []): Uint8Array[] {
  const text = JSON.stringify(json);
  const head = Buffer.allocUnsafe(LENGTH_BYTES + Buffer.byteLength(text));
  head.writeUInt32BE(head.write(text, LENGTH_BYTES), 0);
  return [head, ...data];
}

/**
 * `Json` is the type that the caller expects from its peers; it is not validated. `revive` transforms each value in it,
 * innermost first.
 * @throws INVALID_ARGUMENT
 */
export function decodeNodeMessage<Json = unknown>(
  bytes: Uint8Array,
  revive?: (value: unknown, data: Uint8Array) => unknown,
): NodeMessage<Json> {
  try {
    const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    const end = LENGTH_BYTES + buffer.readUInt32BE(0);
    if (end > buffer.length) throw new RangeError('it is cut off');
    const data = buffer.subarray(end);
    let json = JSON.parse(buffer.toString('utf8', LENGTH_BYTES, end));
    if (revive !== undefined) json = reviveAll(json, (value) => revive(value, data));
    return { json, data };
  } catch (cause) {
    throw new StorageError('INVALID_ARGUMENT', 'cannot decode a message from another node', { cause });
  }
}

/** Does the work of a `JSON.parse` reviver, which is several times slower. */
function reviveAll(value: unknown, revive: (value: unknown) => unknown): unknown {
  if (Array.isArray(value)) for (let at = 0; at < value.length; at++) value[at] = reviveAll(value[at], revive);
  else if (typeof value === 'object' && value !== null) {
    const object = value as Record<string, unknown>; // parsed from JSON
    for (const name of Object.keys(object)) {
      const revived = reviveAll(object[name], revive);
      if (revived === undefined) delete object[name];
      else object[name] = revived;
    }
  }
  return revive(value);
}
