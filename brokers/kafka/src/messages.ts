/**
 * Headers of requests and responses.
 *
 *     request   size int32 | api key int16 | api version int16 | correlation id int32 |
 *               client id nullable string | [tags]
 *     response  size int32 | correlation id int32 | [tags]
 *
 * Only flexible versions have tags. ApiVersions responses never have them, so that a client can read one before it
 * knows which versions the broker supports.
 */
import type { Pace } from '@robustmq/core/internal/runtime';
import type { Api } from './api/api.ts';
import { type Codec, codecOf } from './schema/compile.ts';
import type { Decoded, Encodable, MessageTable } from './schema/table.ts';
import { Reader } from './wire/reader.ts';
import { MAX_SYNC_ELEMENTS, SYNC_LIMIT_EXCEEDED } from './wire/sync-limit.ts';
import { Writer } from './wire/writer.ts';

export interface RequestHeader {
  readonly apiKey: number;
  readonly apiVersion: number;
  readonly correlationId: number;
  readonly clientId: string | null;
}

export const API_VERSIONS_KEY = 18;

export function readRequestHeader(reader: Reader): RequestHeader {
  return {
    apiKey: reader.int16(),
    apiVersion: reader.int16(),
    correlationId: reader.int32(),
    clientId: reader.remaining === 0 ? null : reader.string(false),
  };
}

export function skipHeaderTags(reader: Reader): void {
  for (let count = reader.tagCount(); count > 0; count--) {
    reader.uvarint();
    reader.skip(reader.uvarint());
  }
}

type ResponseHeader = Pick<RequestHeader, 'apiVersion' | 'correlationId'>;
type ResponseSchema = Pick<Api, 'key' | 'response'>;

/** Encodes a complete frame, including the size prefix. */
export function encodeResponse(
  api: ResponseSchema,
  header: ResponseHeader,
  message: Encodable<MessageTable>,
  syncLimit?: number,
): readonly Uint8Array[] {
  const codec = codecOf(api.response, header.apiVersion);
  const writer = beginResponse(api, header, syncLimit);
  codec.encode(writer, message);
  return finishResponse(writer);
}

/** Like {@link encodeResponse}, but yields while encoding a large response. */
export function encodePaced(
  api: ResponseSchema,
  header: ResponseHeader,
  message: Encodable<MessageTable>,
  paced: { readonly pace: Pace },
): readonly Uint8Array[] | Promise<readonly Uint8Array[]> {
  try {
    return encodeResponse(api, header, message, MAX_SYNC_ELEMENTS);
  } catch (error) {
    if (error !== SYNC_LIMIT_EXCEEDED) throw error;
    const writer = beginResponse(api, header);
    return paced.pace
      .run(codecOf(api.response, header.apiVersion).encodeSteps(writer, message))
      .then(() => finishResponse(writer));
  }
}

/** Decodes a request body after `reader` has read the header, yielding if it is large. @throws KAFKA_REQUEST_INVALID */
export function decodePaced<T extends MessageTable>(
  codec: Codec<T>,
  frame: Buffer,
  reader: Reader,
  paced: { readonly pace: Pace },
): Decoded<T> | Promise<Decoded<T>> {
  const at = reader.position;
  reader.syncLimit = MAX_SYNC_ELEMENTS;
  try {
    return codec.decode(reader);
  } catch (error) {
    if (error !== SYNC_LIMIT_EXCEEDED) throw error;
    return paced.pace.run(codec.decodeSteps(new Reader(frame, at)));
  }
}

function beginResponse(api: ResponseSchema, { apiVersion, correlationId }: ResponseHeader, syncLimit?: number): Writer {
  const writer = new Writer(syncLimit);
  writer.int32(0);
  writer.int32(correlationId);
  if (codecOf(api.response, apiVersion).flexible && api.key !== API_VERSIONS_KEY) writer.uvarint(0);
  return writer;
}

function finishResponse(writer: Writer): readonly Uint8Array[] {
  const length = writer.length;
  const parts = writer.finish();
  const first = parts[0];
  // the size is written first, so its four bytes are in the first part
  if (first instanceof Buffer) first.writeInt32BE(length - 4);
  return parts;
}
