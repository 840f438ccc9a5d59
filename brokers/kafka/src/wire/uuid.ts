/** UUIDs are 16 bytes on the wire and dashed lower-case strings in memory. All zeros means "none". */
export const ZERO_UUID = '00000000-0000-0000-0000-000000000000';

/** The last UUID in both forms. Consecutive messages mostly name the same topic, and converting is slow. */
const lastBytes = Buffer.alloc(16);
let last = ZERO_UUID;

export function readUuid(bytes: Buffer, at: number): string {
  let same = 0;
  while (same < 16 && bytes[at + same] === lastBytes[same]) same++;
  if (same === 16) return last;
  for (; same < 16; same++) lastBytes[same] = bytes[at + same] ?? 0;
  const hex = lastBytes.toString('hex');
  last = `${hex.slice(0, 8)}-${hex.slice(8, 12)}-${hex.slice(12, 16)}-${hex.slice(16, 20)}-${hex.slice(20)}`;
  return last;
}

export function writeUuid(bytes: Buffer, at: number, uuid: string): void {
  if (uuid === last) bytes.set(lastBytes, at);
  else bytes.fill(0, at, at + 16).write(uuid.replaceAll('-', ''), at, 16, 'hex');
}
