import { utf8Text } from '@robustmq/broker-common';
import { StringCache } from '@robustmq/broker-common/internal/mqtt';
import { topicFilterProblem, topicNameProblem } from '@robustmq/broker-common/internal/topics';
import { malformed } from '../errors.ts';

/** Reads the fields of one packet's body. A missing or invalid field makes the packet malformed. */
export class ByteReader {
  readonly bytes: Uint8Array;
  at: number;
  readonly end: number;

  constructor(bytes: Uint8Array, at = 0, end: number = bytes.length) {
    this.bytes = bytes;
    this.at = at;
    this.end = end;
  }

  get remaining(): number {
    return this.end - this.at;
  }

  u8(): number {
    this.#requireBytes(1);
    return this.bytes[this.at++] ?? 0;
  }

  u16(): number {
    this.#requireBytes(2);
    const value = ((this.bytes[this.at] ?? 0) << 8) | (this.bytes[this.at + 1] ?? 0);
    this.at += 2;
    return value;
  }

  u32(): number {
    return this.u16() * 65_536 + this.u16();
  }

  /** Variable byte integer: 7 bits per byte, lowest first, at most 4 bytes, shortest form only [MQTT-1.5.5-1]. */
  varint(): number {
    let value = 0;
    for (let shift = 0; shift < 28; shift += 7) {
      const byte = this.u8();
      value |= (byte & 0x7f) << shift;
      if (byte < 0x80) {
        if (byte === 0 && shift > 0) throw malformed('a variable byte integer longer than necessary [MQTT-1.5.5-1]');
        return value;
      }
    }
    throw malformed('a variable byte integer of more than 4 bytes');
  }

  /** Bytes with a two-byte length prefix. Returns a view. */
  binary(): Uint8Array {
    const length = this.u16();
    this.#requireBytes(length);
    const bytes = this.bytes.subarray(this.at, this.at + length);
    this.at += length;
    return bytes;
  }

  /** UTF-8 with a two-byte length prefix [MQTT-1.5.4-1], without U+0000 [MQTT-1.5.4-2]. */
  string(): string {
    const length = this.u16();
    this.#requireBytes(length);
    const text = utf8Text(this.bytes, this.at, this.at + length);
    if (text === undefined) throw malformed('a string that is not UTF-8 [MQTT-1.5.4-1]');
    if (text.includes('\0')) throw malformed('a string with U+0000 [MQTT-1.5.4-2]');
    this.at += length;
    return text;
  }

  /** A string used as a name. Control characters and non-characters are rejected, as the spec allows. */
  name(): string {
    const text = this.string();
    if (FORBIDDEN_CHARACTERS.test(text))
      throw malformed('a name with a control character or non-character (section 1.5.4)');
    return text;
  }

  /** A topic name, not empty. */
  topicName(): string {
    const from = this.at + 2;
    const to = from + (((this.bytes[this.at] ?? 0) << 8) | (this.bytes[this.at + 1] ?? 0));
    const known = to > this.end ? undefined : topicNames.find(this.bytes, from, to);
    if (known !== undefined) {
      this.at = to;
      return known;
    }
    const name = this.name();
    const problem = topicNameProblem(name);
    if (problem !== undefined) throw malformed(`a topic name that ${problem} [MQTT-3.3.2-2]`);
    return topicNames.add(name, this.bytes, from, to);
  }

  topicFilter(): string {
    const filter = this.name();
    const problem = topicFilterProblem(filter);
    if (problem !== undefined) throw malformed(`a topic filter that ${problem} (section 4.7)`);
    return filter;
  }

  /** A reader over the same bytes up to `end`. Fields that extend beyond it are malformed. */
  within(end: number): ByteReader {
    return new ByteReader(this.bytes, this.at, end);
  }

  rest(): Uint8Array {
    const bytes = this.bytes.subarray(this.at, this.end);
    this.at = this.end;
    return bytes;
  }

  /** Checks that no bytes are left. */
  done(): void {
    if (this.at !== this.end) throw malformed(`${this.remaining} bytes after the end of the packet`);
  }

  #requireBytes(bytes: number): void {
    if (this.end - this.at < bytes) throw malformed(`the packet ends ${bytes - this.remaining} bytes early`);
  }
}

/** Cache of topic names that were already validated. */
const topicNames = new StringCache();
export const FORBIDDEN_CHARACTERS: RegExp = /[\p{Cc}\p{Noncharacter_Code_Point}]/u;
