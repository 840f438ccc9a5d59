import { InFlightMap, unpooledCopy } from '@robustmq/core/internal/runtime';
import { AmqpError } from '../errors.ts';
import { type Message, type Properties, tableSizeInMemory } from '../model/message.ts';
import { BASIC_CLASS, FRAME } from './codec/frame.ts';
import { type Method, readMethod } from './codec/method.ts';
import { decodeProperties } from './codec/properties.ts';
import type { Reader } from './codec/reader.ts';

/** A method with its content, if it has any. */
export interface Command {
  readonly method: Method;
  /** For `basic.publish`: the message, or the reason why it was not read. */
  readonly content: Message | AmqpError | undefined;
  /** The memory charged for the command while it is queued. */
  readonly bytes: number;
}

interface PartialMessage {
  readonly method: Method<'basic.publish'>;
  /** Undefined until the content header has arrived. */
  properties: Properties | undefined;
  size: number;
  missing: number;
  /** Memory used by the method, the header and their objects. */
  bytes: number;
  body: Buffer | undefined;
}

/** Approximate heap overhead of a command. */
const COMMAND_OVERHEAD_BYTES = 256;
/** How many maximum-size messages one connection may send with interleaved frames. */
const MAX_PARTIAL_MESSAGES = 8;
const MIN_ARRIVING_BYTES = 16_777_216;
const EMPTY: Buffer = Buffer.alloc(0);

/** Assembles the frames of all channels of a connection into commands. */
export class CommandAssembler {
  /** Total size of partly received messages, as announced by their headers. */
  arrivingBytes = 0;
  /**
   * Counts the changes of `arrivingBytes`. Comparing `arrivingBytes` itself is not enough, since different messages may
   * have the same total size.
   */
  changes = 0;
  readonly #maxMessageBytes: number;
  readonly #arriving = new InFlightMap<number, PartialMessage>();
  /** Caches the last decoded properties, since most publishers repeat them. */
  #last: { readonly bytes: Buffer; readonly properties: Properties; readonly size: number } | undefined;

  constructor(maxMessageBytes: number) {
    this.#maxMessageBytes = maxMessageBytes;
  }

  /** @returns the command that this frame completes. @throws FRAME_ERROR, UNEXPECTED_FRAME, RESOURCE_ERROR */
  take(type: number, channel: number, payload: Reader): Command | undefined {
    const arriving = this.#arriving.get(channel);
    const expected = arriving === undefined ? 'method' : arriving.properties === undefined ? 'header' : 'body';
    if (type !== FRAME[expected]) throw unexpected(type, expected);
    const bytes = payload.end - payload.at + COMMAND_OVERHEAD_BYTES;
    if (arriving === undefined) {
      const method = readMethod(payload);
      if (method.name !== 'basic.publish') return { method, content: undefined, bytes };
      this.#arriving.set(channel, { method, properties: undefined, size: 0, missing: 0, bytes, body: undefined });
      return undefined;
    }
    const { method } = arriving;
    if (expected === 'body') this.#body(arriving, payload);
    else this.#header(arriving, payload);
    const { properties = {}, size, body = EMPTY } = arriving;
    const isTooLarge = size > this.#maxMessageBytes;
    if (arriving.missing === 0) this.#arriving.delete(channel);
    if (isTooLarge)
      return expected === 'header' ? { method, content: this.#tooLarge(size), bytes: arriving.bytes } : undefined;
    if (arriving.missing > 0) return undefined;
    this.#count(-size - arriving.bytes);
    const content = { exchange: method.exchange, routingKey: method.routingKey, properties, body };
    return { method, content, bytes: arriving.bytes + size };
  }

  /**
   * Discards the channel's partly received message. Call this when the channel is closing, since the rest of the
   * message may never arrive.
   */
  forget(channel: number): void {
    const arriving = this.#arriving.get(channel);
    this.#arriving.delete(channel);
    if (arriving?.properties !== undefined && arriving.size <= this.#maxMessageBytes)
      this.#count(-arriving.size - arriving.bytes);
  }

  #header(arriving: PartialMessage, payload: Reader): void {
    const classId = payload.short();
    if (classId !== BASIC_CLASS)
      throw new AmqpError(
        'UNEXPECTED_FRAME',
        `expected content header for class 60, got one for class ${classId} instead`,
      );
    payload.short(); // weight
    arriving.size = payload.longlong();
    arriving.missing = arriving.size;
    const { bytes, at, end } = payload;
    if (this.#last?.bytes.compare(bytes, at, end) !== 0) {
      const copy = unpooledCopy(bytes.subarray(at, end));
      const properties = decodeProperties(copy);
      this.#last = { bytes: copy, properties, size: Math.max(copy.length, tableSizeInMemory(properties.headers)) };
    }
    arriving.properties = this.#last.properties;
    if (arriving.size > this.#maxMessageBytes) return;
    arriving.bytes += this.#last.size;
    this.#count(arriving.size + arriving.bytes);
    const max = Math.max(MAX_PARTIAL_MESSAGES * this.#maxMessageBytes, MIN_ARRIVING_BYTES);
    if (this.arrivingBytes > max)
      throw new AmqpError(
        'RESOURCE_ERROR',
        `unfinished messages take more than ${max} bytes: send one after the other`,
      );
  }

  #body(arriving: PartialMessage, { bytes, at, end }: Reader): void {
    const { size, missing } = arriving;
    if (end - at > missing) throw new AmqpError('FRAME_ERROR', 'a body is longer than its content header says');
    arriving.missing -= end - at;
    if (size > this.#maxMessageBytes) return;
    if (end - at === size) arriving.body = bytes.subarray(at, end);
    else {
      arriving.body ??= Buffer.allocUnsafe(size);
      bytes.copy(arriving.body, size - missing, at, end);
    }
  }

  #count(bytes: number): void {
    this.arrivingBytes += bytes;
    this.changes++;
  }

  #tooLarge(size: number): AmqpError {
    return new AmqpError(
      'PRECONDITION_FAILED',
      `message size ${size} is larger than configured max size ${this.#maxMessageBytes}`,
    );
  }
}

function unexpected(type: number, expected: 'method' | 'header' | 'body'): AmqpError {
  if (type < FRAME.method || type > FRAME.body)
    return new AmqpError('FRAME_ERROR', `there is no frame of type ${type}`);
  const frame = expected === 'method' ? 'method' : `content ${expected}`;
  const which = expected === 'method' ? 'method frame' : expected === 'header' ? `${frame} for class 60` : frame;
  return new AmqpError('UNEXPECTED_FRAME', `expected ${which}, got non ${frame} frame instead`);
}
