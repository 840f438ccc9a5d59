import type { StoredRecord } from './records.ts';

type Content = Pick<StoredRecord, 'key' | 'value' | 'headers'>;

export function hasSameContent(a: Content, b: Content): boolean {
  return (
    isSameBytes(a.key, b.key) &&
    isSameBytes(a.value, b.value) &&
    a.headers.length === b.headers.length &&
    a.headers.every(({ key, value }, at) => key === b.headers[at]?.key && isSameBytes(value, b.headers[at].value))
  );
}

export function isSameBytes(a: Uint8Array | null, b: Uint8Array | null): boolean {
  return a === null || b === null ? a === b : Buffer.compare(a, b) === 0;
}
