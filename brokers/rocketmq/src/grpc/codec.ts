/** Encodes and decodes the messages of `messages.ts`, with types derived from that table. */

import { errorMessage } from '@robustmq/core/internal/runtime';
import protobuf from 'protobufjs';
import { MESSAGES } from './messages.ts';
import { GrpcRefusal } from './status.ts';

/**
 * The maximum number of fields in a request. A field can take two bytes on the wire but a hundred in memory. This limit
 * allows 1,024 messages with 50 properties each.
 */
const MAX_FIELDS = 200_000;

/** Field 1, length-delimited. */
const MESSAGES_TAG = (1 << 3) | 2;

type Table = typeof MESSAGES;
export type MessageName = keyof Table;

/** Absent scalar fields decode as 0 or empty, and absent messages as `null`. */
export type Decoded<N extends MessageName> = { readonly [Field in keyof Table[N]]: DecodedField<Table[N][Field]> };
type DecodedField<Spec> = Spec extends `repeated ${infer Type} ${number}`
  ? readonly DecodedValue<Type>[]
  : Spec extends `${infer Type} ${number}`
    ? DecodedValue<Type> | (Type extends MessageName ? null : never)
    : never;
type DecodedValue<Type> = Type extends MessageName ? Decoded<Type> : Scalars[Type & keyof Scalars];

export type Encodable<N extends MessageName> = {
  readonly [Field in keyof Table[N]]?: EncodableField<Table[N][Field]> | null | undefined;
};
type EncodableField<Spec> = Spec extends `repeated ${infer Type} ${number}`
  ? readonly EncodableValue<Type>[]
  : Spec extends `${infer Type} ${number}`
    ? EncodableValue<Type>
    : never;
type EncodableValue<Type> = Type extends MessageName ? Encodable<Type> : Scalars[Type & keyof Scalars];

interface Scalars {
  bool: boolean;
  int32: number;
  int64: number | { toNumber(): number };
  float: number;
  string: string;
  bytes: Uint8Array;
  map: Readonly<Record<string, string>>;
}

const TYPES = typesOf(MESSAGES);

/** Byte fields in the result are views of `bytes`. @throws GrpcRefusal */
export function decode<N extends MessageName>(name: N, bytes: Buffer): Decoded<N> {
  try {
    // safe because the protobufjs types and `Decoded` come from the same table
    return TYPES[name].decode(new CountingReader(bytes)) as unknown as Decoded<N>;
  } catch (error) {
    throw refusalOf(name, error);
  }
}

/** Decodes the messages of a SendMessageRequest one at a time. @throws GrpcRefusal */
export function* decodeMessages(bytes: Buffer): Generator<Decoded<'Message'>> {
  const reader = new CountingReader(bytes);
  try {
    while (reader.pos < reader.len) {
      const tag = reader.tag();
      if (tag !== MESSAGES_TAG) reader.skipType(tag & 7);
      else yield TYPES.Message.decode(reader, reader.uint32()) as unknown as Decoded<'Message'>; // as above
    }
  } catch (error) {
    throw refusalOf('SendMessageRequest', error);
  }
}

export function encode<N extends MessageName>(name: N, message: Encodable<N>): Buffer {
  const bytes = TYPES[name].encode(message).finish();
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
}

/** Converts a Duration or Timestamp to milliseconds. */
export function msOf({ seconds, nanos }: Decoded<'Duration'>): number {
  return (typeof seconds === 'number' ? seconds : seconds.toNumber()) * 1000 + Math.trunc(nanos / 1e6);
}

/** Converts milliseconds to a Duration or Timestamp. */
export function toProtoTime(ms: number): Encodable<'Duration'> {
  const seconds = Math.floor(ms / 1000);
  return { seconds, nanos: Math.floor(ms - seconds * 1000) * 1e6 };
}

function refusalOf(name: MessageName, error: unknown): GrpcRefusal {
  if (error instanceof GrpcRefusal) return error;
  return new GrpcRefusal('BAD_REQUEST', `the request is not a valid ${name}: ${errorMessage(error)}`);
}

class CountingReader extends protobuf.BufferReader {
  #left = MAX_FIELDS;

  override tag(): number {
    if (--this.#left < 0)
      throw new GrpcRefusal(
        'PAYLOAD_TOO_LARGE',
        `a request has at most ${MAX_FIELDS} fields: send fewer messages at once`,
      );
    return super.tag();
  }
}

function typesOf(table: Table): Record<MessageName, protobuf.Type> {
  const nested: Record<string, protobuf.IType> = {};
  // proto2 writes every field that is set, which matters because clients check for the presence of an offset of 0
  for (const [name, fields] of Object.entries(table))
    nested[name] = {
      edition: 'proto2',
      fields: Object.fromEntries(Object.entries(fields).map(([field, spec]) => [field, fieldOf(spec)])),
    };
  const root = protobuf.Root.fromJSON({ nested });
  // the entries cover every name in the table
  return Object.fromEntries(Object.keys(table).map((name) => [name, root.lookupType(name)])) as Record<
    MessageName,
    protobuf.Type
  >;
}

function fieldOf(spec: string): protobuf.IField | protobuf.IMapField {
  const [number, type = '', rule] = spec.split(' ').reverse();
  const id = Number(number);
  return type === 'map' ? { id, keyType: 'string', type: 'string' } : { id, type, ...(rule && { rule }) };
}
