/**
 * The interface that each schema type (Avro, JSON Schema, Protobuf) implements. All of it runs in the thread of
 * `worker.ts`.
 */
import type { SchemaType } from './schema.ts';
import type { DecodedValue } from './value.ts';

/** A schema with everything that it references. Nothing is ever looked up on disk or over the network. */
export interface Source {
  readonly type: SchemaType;
  readonly schema: string;
  /** In dependency order. */
  readonly imports: readonly { readonly name: string; readonly schema: string }[];
}

export interface Format<Compiled> {
  /** @throws if the schema is invalid */
  compile(source: Source): Compiled;
  /**
   * Returns two canonical forms of the schema: `exact` omits only white space and comments, and `normal` omits
   * everything that makes no difference to readers.
   */
  forms(schema: Compiled): Forms;
  /**
   * Why the payload does not match the schema. `isFramed`: it was preceded by a schema id. May throw
   * {@link PayloadMismatch} instead.
   */
  findMismatch(schema: Compiled, payload: Uint8Array, isFramed: boolean): string | undefined;
  /** @throws {@link PayloadMismatch} or an Error if the payload cannot be read with the schema */
  decode(schema: Compiled, payload: Uint8Array, isFramed: boolean): DecodedValue;
  /**
   * One or more lines that describe how a payload without a schema id is read. If one schema has all lines of another,
   * they agree on every payload that fits both.
   */
  outline?(schema: Compiled): readonly string[] | undefined;
  /** Why the reader's schema cannot read everything written with the writer's. Empty if they are compatible. */
  conflicts(schemas: { readonly reader: Compiled; readonly writer: Compiled }): string[];
  /** Converts the schema to the given notation. Only for a schema type that has two notations. */
  render?(schema: Compiled, as: Notation): string;
}

export interface Forms {
  readonly exact: string;
  readonly normal: string;
}

export type Notation = 'text' | 'serialized';

/**
 * Thrown from deep inside a payload check. Not an Error, because a stack trace for each bad record would cost more than
 * the check.
 */
export class PayloadMismatch {
  readonly what: string;
  /** Innermost field first. */
  readonly path: string[] = [];

  constructor(what: string) {
    this.what = what;
  }

  /** For `catch`: adds the enclosing field to the path. */
  static within(field: string, thrown: unknown): unknown {
    if (thrown instanceof PayloadMismatch && thrown.path.length < 20) thrown.path.push(field);
    return thrown;
  }

  toString(): string {
    return this.path.length === 0 ? this.what : `${this.path.toReversed().join('.')}: ${this.what}`;
  }
}
