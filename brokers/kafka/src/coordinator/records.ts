/** Helpers shared by the record formats of `__groups` and `__transactions`. */
import { type InternalTopic, StorageError } from '@robustmq/core';

/** Separates the parts of a key. */
export const SEPARATOR = '\u0000';

/** Limited because the id is part of every key. */
const MAX_ID_BYTES = 500;

/** Returns the reason why the id is invalid, or undefined. */
export function validateId(id: string, kind: 'group id' | 'transactional id'): string | undefined {
  if (id.includes(SEPARATOR)) return `a ${kind} cannot contain U+0000`;
  const bytes = Buffer.byteLength(id);
  return bytes > MAX_ID_BYTES ? `a ${kind} can have up to ${MAX_ID_BYTES} bytes, not ${bytes}` : undefined;
}

export function unknownRecord(letter: string | undefined, topic: InternalTopic): StorageError {
  return new StorageError('FORMAT_TOO_NEW', `a record of kind ${letter} in ${topic}`, {
    hint: 'Start the newer build that wrote it',
  });
}

export function expectNumbers(json: Record<string, unknown>, ...names: readonly string[]): void {
  for (const name of names) if (!Number.isSafeInteger(json[name])) throw new Error(`${name} is not a whole number`);
}
