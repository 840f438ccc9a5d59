/** Validates records against their topic's schemas. The node implements it, and every write path calls it. */

import type { RecordToWrite } from '../batch/record-types.ts';
import { StorageError } from '../runtime/errors.ts';
import type { Topic } from '../topic.ts';
import type { Principal } from './access.ts';

export interface SchemaCheck {
  /**
   * Returns undefined, at no cost, if the topic has no schema. Otherwise resolves if all records conform; their bytes
   * must not change until it has settled. Clients are served in turn, and all checks without a `client` count as one
   * client.
   * @throws {@link SchemaMismatch}; a retryable StorageError, such as TIMEOUT, if the check cannot be completed now
   */
  check(topic: Topic, records: readonly CheckedRecord[], client?: SchemaClient): Promise<void> | undefined;
}

/** A user at an address. */
export type SchemaClient = Pick<Principal, 'name' | 'host'>;

export type CheckedRecord = Pick<RecordToWrite, 'key' | 'value' | 'headers'>;

export interface SchemaViolation {
  /** The record's index among those checked together. */
  readonly index: number;
  readonly reason: string;
}

/** SCHEMA_MISMATCH, with the nonconforming records in order. */
export class SchemaMismatch extends StorageError {
  readonly misfits: readonly SchemaViolation[];

  constructor(topic: string, misfits: readonly SchemaViolation[]) {
    super('SCHEMA_MISMATCH', `topic ${topic} refuses record ${misfits[0]?.index}: ${misfits[0]?.reason}`, {
      hint: 'Send what fits the schema, or register a version that allows it',
    });
    this.misfits = misfits;
  }

  /** Overridden because the inherited check would match any StorageError. */
  static override [Symbol.hasInstance](value: unknown): boolean {
    return value instanceof StorageError && (value as StorageError).code === 'SCHEMA_MISMATCH';
  }
}
