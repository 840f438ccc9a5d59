/**
 * Encodes messages between the brokers of different nodes: plain values, bytes and errors.
 *
 *     version u8 | a `NodeMessage`
 *
 * In the JSON, bytes appear as `{"$bytes":[from,length]}` and an error as `{"$error":{...}}`. Fields may be added at
 * any time; receivers ignore unknown fields. A message without a value, `undefined`, has no bytes at all.
 */

import { type Nodes, RobustError, StorageError } from '@robustmq/core';
import { type Codec, Service } from '@robustmq/core/internal/cluster';
import {
  decodeNodeMessage,
  encodeNodeMessage,
  packError,
  type SerializedError,
  unpackError,
} from '@robustmq/core/internal/runtime';

const VERSION = 1;

export const VALUE_CODEC: Codec = { encode: encodeValue, decode: decodeValue };

/** A service whose requests and responses both use this encoding. */
export function valueService<Request, Response>(nodes: Nodes | undefined, name: string): Service<Request, Response> {
  return new Service(nodes, name, { request: VALUE_CODEC, response: VALUE_CODEC });
}

export function encodeValue(value: unknown): Uint8Array {
  if (value === undefined) return new Uint8Array(0);
  const bytes: Uint8Array[] = [];
  let length = 0;
  const plain = (each: unknown): unknown => {
    if (typeof each !== 'object' || each === null) return each;
    if (each instanceof Uint8Array) {
      bytes.push(each);
      length += each.length;
      return { $bytes: [length - each.length, each.length] };
    }
    if (each instanceof RobustError) return { $error: packError(each) };
    if (Array.isArray(each)) return each.map(plain);
    return Object.fromEntries(Object.entries(each).map(([name, field]) => [name, plain(field)]));
  };
  return Buffer.concat([Uint8Array.of(VERSION), ...encodeNodeMessage(plain(value), bytes)]);
}

/** Byte fields in the result are views of `encoded`. @throws FORMAT_TOO_NEW, CORRUPT */
export function decodeValue(encoded: Uint8Array): unknown {
  const version = encoded[0];
  if (version === undefined) return undefined;
  if (version > VERSION)
    throw new StorageError('FORMAT_TOO_NEW', `a message of version ${version}, this build reads up to ${VERSION}`, {
      hint: 'Upgrade this node, too',
    });
  try {
    return decodeNodeMessage(encoded.subarray(1), revive).json;
  } catch (cause) {
    throw new StorageError('CORRUPT', 'cannot decode a message from another node', { cause });
  }
}

function revive(value: unknown, data: Uint8Array): unknown {
  if (typeof value !== 'object' || value === null) return value;
  const { $bytes, $error }: { $bytes?: [from: number, length: number]; $error?: SerializedError } = value;
  if (Array.isArray($bytes)) return data.subarray($bytes[0], $bytes[0] + $bytes[1]);
  return $error === undefined ? value : unpackError($error);
}
