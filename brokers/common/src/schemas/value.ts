/**
 * A decoded key or value of any schema type. It keeps its types, so that it can be shown as JSON or written to typed
 * columns. A 64-bit integer is a bigint, an enum its symbol, a union its branch's value, and a record or map a Map.
 */
export type DecodedValue =
  | null
  | boolean
  | number
  | bigint
  | string
  | Uint8Array
  | DecodedValue[]
  | Map<string, DecodedValue>
  | LogicalValue;

export type LogicalValue =
  /** A 32-bit floating-point number. */
  | { readonly kind: 'float'; readonly value: number }
  | { readonly kind: 'decimal'; readonly unscaled: bigint; readonly scale: number }
  /** Since 1970. A local timestamp has no time zone. */
  | { readonly kind: 'timestamp'; readonly nanos: bigint; readonly isLocal: boolean }
  | { readonly kind: 'date'; readonly days: number }
  | { readonly kind: 'duration'; readonly nanos: bigint };
