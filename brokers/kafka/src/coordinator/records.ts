/** Helpers shared by the record formats of `__groups` and `__transactions`. */
import { SEPARATOR } from '@robustmq/broker-common/internal/state';

/** Limited because the id is part of every key. */
const MAX_ID_BYTES = 500;

/** Returns the reason why the id is invalid, or undefined. */
export function validateId(id: string, kind: 'group id' | 'transactional id'): string | undefined {
  if (id.includes(SEPARATOR)) return `a ${kind} cannot contain U+0000`;
  const bytes = Buffer.byteLength(id);
  return bytes > MAX_ID_BYTES ? `a ${kind} can have up to ${MAX_ID_BYTES} bytes, not ${bytes}` : undefined;
}

export function expectNumbers(json: Record<string, unknown>, ...names: readonly string[]): void {
  for (const name of names) if (!Number.isSafeInteger(json[name])) throw new Error(`${name} is not a whole number`);
}
