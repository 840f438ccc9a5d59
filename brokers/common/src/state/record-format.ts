/** The record format that state machines share: a key is a letter and its parts, and a value is a row as in Meta. */

import { StorageError } from '@robustmq/core';
import { type RowCodec, rowCodec } from '@robustmq/core/internal/meta';

/** Separates the parts of a key. */
export const SEPARATOR = '\u0000';

export function keyOf(...parts: readonly (string | number)[]): string {
  return parts.join(SEPARATOR);
}

/** A codec for rows of version 1. `isRow` checks that a decoded row has its required fields. */
export function checkedCodec<Row>(kind: string, isRow: (json: Record<string, unknown>) => boolean): RowCodec<Row> {
  return rowCodec(kind, 1, (json) => {
    if (!isRow(json)) throw new Error('a field is missing');
    return json as Row; // fields added by a newer build are preserved
  });
}

/** The error for a key whose letter this build does not know. */
export function unknownRecord(letter: string | undefined, where: string): StorageError {
  return new StorageError('FORMAT_TOO_NEW', `a record of kind ${letter} in ${where}`, {
    hint: 'Start the newer build that wrote it',
  });
}
