import { otherProtocolHint } from '@robustmq/broker-common/internal/net';
import { malformed, protocolError } from '../errors.ts';
import { CONNECT_TYPE, MAX_LENGTH_BYTES, remainingLengthError } from './fixed-header.ts';

/**
 * Splits a byte stream into packets.
 *
 *     type and flags u8 | remaining length varint, at most 4 bytes | body
 *
 * A packet contained in one chunk is returned as a view of it. A split packet is collected in a buffer that grows
 * fourfold as bytes actually arrive, so the work is linear however the input is split, and a length that is merely
 * declared costs nothing. A declared length above the limit is rejected before any of the body is buffered.
 */
export class Framer {
  readonly #maxPacketBytes: number;
  #chunk: Uint8Array = EMPTY;
  #at = 0;
  /** First byte of the packet that is being read; -1: none yet. */
  #first = -1;
  #length = 0;
  #lengthShift = 0;
  #headerDone = false;
  /** The part of the body received in earlier chunks. */
  #body: Uint8Array | undefined;
  #bodyBytes = 0;

  constructor(maxPacketBytes: number) {
    this.#maxPacketBytes = maxPacketBytes;
  }

  /** The first byte of the packet that {@link next} returned. */
  firstByte = 0;

  /**
   * While true, any packet other than a CONNECT is an error. It stays true until a CONNECT is accepted. A client of
   * another protocol is recognized by its first byte.
   */
  onlyConnect = true;

  /** The previous chunk must be used up, meaning that {@link next} has returned `undefined`. */
  push(chunk: Uint8Array): void {
    this.#chunk = chunk;
    this.#at = 0;
  }

  /** Whether {@link next} has not yet read all pushed bytes. */
  get hasUnread(): boolean {
    return this.#at < this.#chunk.length;
  }

  /** Buffered bytes of an incomplete packet. */
  get pending(): number {
    return this.#bodyBytes;
  }

  /** The full body size of the incomplete packet; 0 if there is none. */
  get expected(): number {
    return this.#headerDone ? this.#length : 0;
  }

  /** The size of the buffer that holds the incomplete packet. */
  get capacity(): number {
    return this.#body?.length ?? 0;
  }

  /**
   * The body of the next packet, or `undefined` if it is still incomplete.
   * @throws MqttError, after which the stream cannot be read any further.
   */
  next(): Uint8Array | undefined {
    if (!this.#headerDone && !this.#header()) return undefined;
    const missing = this.#length - this.#bodyBytes;
    const here = this.#chunk.length - this.#at;
    if (this.#body === undefined && here >= missing) {
      const body = this.#chunk.subarray(this.#at, this.#at + missing);
      this.#at += missing;
      return this.#complete(body);
    }
    this.#gather(Math.min(missing, here));
    if (this.#bodyBytes < this.#length || this.#body === undefined) return undefined;
    return this.#complete(this.#body.subarray(0, this.#length));
  }

  /** Gives up the incomplete packet, and returns what has arrived of its body. The caller must skip the rest. */
  abandon(): Uint8Array {
    return this.#complete(this.#body?.subarray(0, this.#bodyBytes) ?? EMPTY);
  }

  /** Reads as much of the type and length as has arrived. */
  #header(): boolean {
    while (this.#at < this.#chunk.length) {
      const byte = this.#chunk[this.#at++] ?? 0;
      if (this.#first < 0) {
        if (this.onlyConnect) {
          const hint = otherProtocolHint(byte);
          if (byte >> 4 !== CONNECT_TYPE || hint !== undefined)
            throw protocolError(`the first packet is not a CONNECT [MQTT-3.1.0-1]${hint ? `. ${hint}` : ''}`);
        }
        if (byte < 0x10) throw protocolError('packet type 0 is reserved (section 2.1.2)');
        this.#first = byte;
        this.#length = 0;
        this.#lengthShift = 0;
        continue;
      }
      this.#length |= (byte & 0x7f) << this.#lengthShift;
      this.#lengthShift += 7;
      if (byte >= 0x80) {
        if (this.#lengthShift === 7 * MAX_LENGTH_BYTES)
          throw malformed('a remaining length of more than 4 bytes (section 2.1.4)');
        continue;
      }
      const error = remainingLengthError(this.#first >> 4, this.#length, this.#lengthShift / 7, this.#maxPacketBytes);
      if (error !== undefined) throw error;
      this.#headerDone = true;
      return true;
    }
    this.#chunk = EMPTY;
    this.#at = 0;
    return false;
  }

  #gather(bytes: number): void {
    const needed = this.#bodyBytes + bytes;
    if (this.#body === undefined || this.#body.length < needed) {
      const larger = Buffer.allocUnsafeSlow(Math.min(this.#length, Math.max(GROWTH * needed, 1024)));
      if (this.#body !== undefined) larger.set(this.#body.subarray(0, this.#bodyBytes));
      this.#body = larger;
    }
    this.#body.set(this.#chunk.subarray(this.#at, this.#at + bytes), this.#bodyBytes);
    this.#bodyBytes = needed;
    this.#at += bytes;
    if (this.#at < this.#chunk.length) return;
    this.#chunk = EMPTY; // do not pin the socket's buffer for a few bytes
    this.#at = 0;
  }

  #complete(body: Uint8Array): Uint8Array {
    this.firstByte = this.#first;
    this.#first = -1;
    this.#headerDone = false;
    this.#body = undefined;
    this.#bodyBytes = 0;
    return body;
  }
}

const GROWTH = 4;
const EMPTY = new Uint8Array(0);
