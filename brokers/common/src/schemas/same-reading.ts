import { isDeepStrictEqual } from 'node:util';
import { type DeclaredField, DecodedRecord, type DecodedValue } from './value.ts';

export interface Comparison {
  readonly isProtobuf: boolean;
  /** No version between the two has dropped a field, so a Protobuf number was not reused. */
  readonly isContinuous: boolean;
}

type Fields = ReadonlyMap<string, DecodedValue>;

const PRIMITIVE_BRANCH = /^(boolean|int|long|float|double|bytes|string|array)$/;

/** Whether two versions read the same bytes as the same data, although perhaps as different types or renamed fields. */
export function isSameReading(a: DecodedValue, b: DecodedValue, how: Comparison): boolean {
  if (a === b) return true;
  if (a instanceof Map && b instanceof Map) return isSameRecord(withNamesOf(b, a, how), b, how);
  if (Array.isArray(a) && Array.isArray(b))
    return a.length === b.length && a.every((item, at) => isSameReading(item, b[at] ?? null, how));
  return isPromotion(a, b, how) || isPromotion(b, a, how) || isDeepStrictEqual(a, b);
}

/** A name that both versions declare was not renamed, even if it has moved. */
function withNamesOf(other: Fields, record: Fields, how: Comparison): Fields {
  if (!(record instanceof DecodedRecord && other instanceof DecodedRecord)) return record;
  const added = declaredOnlyBy(other, record);
  const names = new Map<string, string>();
  for (const field of added.length === 0 ? [] : declaredOnlyBy(record, other)) {
    const at = added.findIndex((one) => isRenamed(field, one, how));
    const [renamed] = at < 0 ? [] : added.splice(at, 1);
    if (renamed !== undefined) names.set(field.name, renamed.name);
  }
  return names.size === 0 ? record : new Map([...record].map(([name, value]) => [names.get(name) ?? name, value]));
}

function declaredOnlyBy(record: DecodedRecord, other: DecodedRecord): DeclaredField[] {
  const absent = record.declared.filter(({ name }) => !other.has(name));
  const names = new Set(absent.length === 0 ? [] : other.declared.map(({ name }) => name));
  return absent.filter(({ name }) => !names.has(name));
}

/** Protobuf identifies a field by its number, and Avro by its name and aliases. */
function isRenamed(a: DeclaredField, b: DeclaredField, { isProtobuf, isContinuous }: Comparison): boolean {
  if (isProtobuf) return isContinuous && a.number === b.number && a.type === b.type;
  return a.aliases?.includes(b.name) === true || b.aliases?.includes(a.name) === true;
}

function isSameRecord(a: Fields, b: Fields, how: Comparison): boolean {
  let shared = 0;
  for (const [name, member] of a) {
    const other = b.get(name);
    if (other === undefined) continue;
    if (!isSameReading(member, other, how)) return false;
    shared++;
  }
  if (!how.isProtobuf) return shared === a.size && shared === b.size;
  // Both versions know every Protobuf field in the bytes. A field that only one has is therefore a default value,
  // unless the other has the same field under another name.
  return shared === a.size || shared === b.size || !(hasOwnData(a, b) || hasOwnData(b, a));
}

function hasOwnData(fields: Fields, others: Fields): boolean {
  return [...fields].some(([name, value]) => !others.has(name) && !isZero(value));
}

function isZero(value: DecodedValue): boolean {
  if (typeof value !== 'object' || value === null) return !value;
  if (value instanceof Map) return value.size === 0;
  return 'kind' in value ? value.kind === 'float' && value.value === 0 : value.length === 0;
}

function isPromotion(from: DecodedValue, to: DecodedValue, how: Comparison): boolean {
  if (typeof from === 'number' && typeof to === 'bigint') return Number.isInteger(from) && BigInt(from) === to;
  if (typeof from === 'string' && to instanceof Uint8Array) return Buffer.from(from).equals(to);
  // a number of an enum that only one version has a symbol for
  if (how.isProtobuf) return typeof from === 'number' && typeof to === 'string';
  // an Avro union names its branch once it has several
  const [branch] = to instanceof Map && to.size === 1 ? to : [];
  return branch !== undefined && PRIMITIVE_BRANCH.test(branch[0]) && isSameReading(from, branch[1], how);
}
