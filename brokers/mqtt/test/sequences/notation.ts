/** Converts the payload notation of the sequences, described in their README, to bytes. */
export function bytesOf(payload: string): Buffer {
  const parts: Buffer[] = [];
  for (const token of payload.match(/'[^']*'|\S+/g) ?? []) parts.push(encodeToken(token));
  return Buffer.concat(parts);
}

function encodeToken(token: string): Buffer {
  if (token.startsWith("'")) return Buffer.from(token.slice(1, -1));
  const kind = token[0] ?? '';
  if (/^([0-9a-fA-F]{2})+$/.test(token)) return Buffer.from(token, 'hex');
  const value = Number(token.slice(1));
  if (kind === 'i') return Buffer.of(value);
  if (kind === 'L') return Buffer.of(value >>> 24, value >>> 16, value >>> 8, value);
  if ('Hkms'.includes(kind)) return Buffer.of(value >> 8, value);
  if (kind === 'v' || kind === 'r') return encodeVariableInt(value);
  throw new Error(`unknown token in payload notation: ${token}`);
}

/** Encodes a variable byte integer, including values above the legal maximum. */
function encodeVariableInt(value: number): Buffer {
  const bytes: number[] = [];
  let rest = value;
  do {
    const low = rest % 128;
    rest = Math.floor(rest / 128);
    bytes.push(rest > 0 ? low | 0x80 : low);
  } while (rest > 0);
  return Buffer.from(bytes);
}
