import { legacyHookDecode } from '@exodus/bytes/encoding-lite.js';

/** Decodes UTF-8, or UTF-16 with a byte-order mark. Invalid bytes become U+FFFD, which is harmless in a comment. */
export function decodeText(bytes: Uint8Array): string {
  return legacyHookDecode(bytes);
}
