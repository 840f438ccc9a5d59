import protobuf from 'protobufjs';

export interface Codec<Message> {
  encode(message: Message): Buffer;
  /** Absent fields get their type's default value, and absent messages `null`. Byte fields are views into `bytes`. */
  decode(bytes: Uint8Array): Message;
}

/** Converts between plain objects and a Protobuf type. As numbers, 64-bit integers are exact up to 2^53. */
export function codecOf<Message extends object>(
  type: protobuf.Type,
  longs: NumberConstructor | BigIntConstructor = Number,
): Codec<Message> {
  // in Node, protobufjs writes to a Buffer; the caller's `Message` must match `type`
  return {
    encode: (message) => type.encode(type.fromObject(message), new WellFormedWriter()).finish() as Buffer,
    decode: (bytes) => type.toObject(type.decode(bytes), { longs, defaults: true }) as Message,
  };
}

/** protobufjs writes half a surrogate pair as invalid UTF-8, for which the receiver would refuse the whole message. */
class WellFormedWriter extends protobuf.BufferWriter {
  override string(value: string): protobuf.Writer {
    return super.string(value.toWellFormed());
  }
}
