import { isUtf8 } from 'node:buffer';

/** A key or value as a JSON field: text if the bytes are valid UTF-8, otherwise Base64 under `NAMEBase64`. */
export function jsonOf(name: 'key' | 'value', bytes: Uint8Array | null): Record<string, string | null> {
  if (bytes === null) return { [name]: null };
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  return isUtf8(buffer) ? { [name]: buffer.toString() } : { [`${name}Base64`]: buffer.toString('base64') };
}
