/**
 * Short strings are bytes, and some clients put binary ids in them. If they are not valid UTF-8, each byte from 0x80 up
 * becomes a lone surrogate (as in Python's `surrogateescape`), so that they round-trip unchanged.
 */
import { utf8Text } from '@robustmq/broker-common';

const ESCAPE = 0xdc00;
/** Matches an escaped byte. Because of the `u` flag, it does not match half of a valid surrogate pair. */
const ESCAPED = /[\udc80-\udcff]/u;

export function textOf(bytes: Buffer, from = 0, to: number = bytes.length): string {
  return (
    utf8Text(bytes, from, to) ??
    Array.from(bytes.subarray(from, to), (byte) => String.fromCharCode(byte < 0x80 ? byte : ESCAPE + byte)).join('')
  );
}

export function bytesOf(text: string): Buffer {
  if (!ESCAPED.test(text)) return Buffer.from(text);
  return Buffer.concat(
    Array.from(text, (char) => (ESCAPED.test(char) ? Buffer.of(char.charCodeAt(0) - ESCAPE) : Buffer.from(char))),
  );
}
