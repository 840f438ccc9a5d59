/** The type of a decoded value, in the same terms for all schema formats. */
import type { DecodedValue } from '@robustmq/broker-common/internal/schema-parsers';
import { DECIMAL_DIGITS } from '../parquet/layout.ts';
import type { PrimitiveType } from '../schema.ts';

/** `json` is stored as JSON text, and `enum` as a string. */
export type ScalarShape = PrimitiveType | 'json' | 'enum';

/** Nested types are functions, because a schema may be recursive or expand exponentially. */
export type LazyShape =
  | ScalarShape
  | { readonly kind: 'list' | 'map'; of(): LazyShape }
  | {
      readonly kind: 'struct';
      /** The same wherever the type occurs. */
      readonly name: string;
      /** Set if the schema also allows other values. */
      readonly isAssumed?: boolean;
      fields(): readonly (readonly [string, LazyShape])[];
    };

export type Shape = ScalarShape | { readonly kind: 'list' | 'map'; readonly of: Shape } | StructShape;

export interface StructShape {
  readonly kind: 'struct';
  readonly isAssumed?: boolean;
  readonly fields: readonly (readonly [string, Shape])[];
}

export interface ShapedValue {
  readonly shape: StructShape;
  readonly value: DecodedValue;
}

/** A compiled schema. `isFramed`: a schema id preceded the payload. @throws if the payload does not decode */
export interface ValueReader {
  (payload: Uint8Array, isFramed: boolean): ShapedValue;
  /** For `VersionHistory`. */
  outline?(): readonly string[] | undefined;
}

export const MAX_FIELDS = 1000;
const MAX_DEPTH = 12;

export function decimal(scale: number): PrimitiveType {
  return `decimal(${DECIMAL_DIGITS}, ${scale})`;
}

/** Returns a function that pairs a whole value with its shape. One that is not a record becomes the field `value`. */
export function asRoot(lazy: LazyShape): (value: DecodedValue) => ShapedValue {
  const shape = expand(lazy, MAX_DEPTH);
  if (typeof shape !== 'string' && shape.kind === 'struct') return (value) => ({ shape, value });
  const wrapper: StructShape = { kind: 'struct', fields: [['value', shape]] };
  return (value) => ({ shape: wrapper, value: new Map([['value', value]]) });
}

/** Recursive, empty and deep types become JSON. The depth is reduced until the fields are within their limit. */
function expand(root: LazyShape, maxDepth: number): Shape {
  let count = 0;
  const visit = (shape: LazyShape, parents: readonly (string | undefined)[]): Shape => {
    count++;
    if (typeof shape === 'string') return shape;
    if (parents.length >= maxDepth || count > MAX_FIELDS) return 'json';
    if (shape.kind !== 'struct') return { kind: shape.kind, of: visit(shape.of(), [...parents, undefined]) };
    if (parents.includes(shape.name)) return 'json';
    const fields = shape.fields().map(([name, field]) => [name, visit(field, [...parents, shape.name])] as const);
    return fields.length === 0 ? 'json' : { kind: 'struct', isAssumed: shape.isAssumed === true, fields };
  };
  const shape = visit(root, []);
  return count > MAX_FIELDS && maxDepth > 1 ? expand(root, maxDepth - 1) : shape;
}
