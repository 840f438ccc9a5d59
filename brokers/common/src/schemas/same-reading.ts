import { isDeepStrictEqual } from 'node:util';
import { type DeclaredEnum, type DeclaredField, DecodedRecord, type DecodedValue } from './value.ts';

export interface Comparison {
  readonly isProtobuf: boolean;
  /** No version between the two has dropped a field, so a Protobuf number was not reused. */
  readonly isContinuous: boolean;
  /** Collects the enum symbols that a version read as numbers. Another symbol beyond that version is no rename. */
  readonly droppedSymbols: Set<string>;
  /** Each version between the two agrees with its neighbor, so a renamed number may since have become an enum. */
  readonly isStepwise?: boolean;
}

type Fields = ReadonlyMap<string, DecodedValue>;
/** The enums that two versions declare for a field. */
type Enums = () => readonly (DeclaredEnum | undefined)[];

const PRIMITIVE_BRANCH = /^(boolean|int|long|float|double|bytes|string|array)$/;

/** Whether two versions read the same bytes as the same data, although perhaps as different types or renamed fields. */
export function isSameReading(a: DecodedValue, b: DecodedValue, how: Comparison, enums?: Enums): boolean {
  if (a === b) return true;
  if (a instanceof Map && b instanceof Map) return isSameRecord(a, b, how, enums);
  if (Array.isArray(a) && Array.isArray(b))
    return a.length === b.length && a.every((item, at) => isSameReading(item, b[at] ?? null, how, enums));
  if (typeof a === 'string' && typeof b === 'string')
    return how.isContinuous && !how.droppedSymbols.has(a) && isRenamedSymbol(a, b, enums);
  if (typeof a === 'string' && typeof b === 'number') how.droppedSymbols.add(a);
  return isPromotion(a, b, how) || isPromotion(b, a, how) || isDeepStrictEqual(a, b);
}

function isSameRecord(a: Fields, b: Fields, how: Comparison, ofMap: Enums | undefined): boolean {
  const renames = renamesOf(a, b, how);
  const nameInB = (name: string): string => renames?.get(name) ?? name;
  let shared = 0;
  for (const [name, member] of a) {
    const other = b.get(nameInB(name));
    if (other === undefined) continue;
    const enums = a instanceof DecodedRecord ? () => enumsOf(a, name, b, nameInB(name)) : ofMap;
    const isUnset =
      how.isProtobuf &&
      Array.isArray(member) !== Array.isArray(other) &&
      isDefault(a, name) &&
      isDefault(b, nameInB(name));
    if (!isUnset && !isSameReading(member, other, how, enums)) return false;
    shared++;
  }
  if (!how.isProtobuf) return shared === a.size && shared === b.size;
  // Both versions know every Protobuf field in the bytes. A field that only one has is therefore a default value,
  // unless the other has the same field under another name.
  if (shared === a.size || shared === b.size) return true;
  const namesOfA = new Set([...a.keys()].map(nameInB));
  return (
    [...a.keys()].every((name) => b.has(nameInB(name)) || isDefault(a, name)) &&
    [...b.keys()].every((name) => namesOfA.has(name) || isDefault(b, name))
  );
}

/** Protobuf identifies a field by its number, and Avro by its aliases. A name that both declare was not renamed. */
function renamesOf(a: Fields, b: Fields, how: Comparison): Map<string, string> | undefined {
  if (!(a instanceof DecodedRecord && b instanceof DecodedRecord)) return undefined;
  const isRenamed = (ofA: DeclaredField, ofB: DeclaredField): boolean => {
    if (!how.isProtobuf) return ofA.aliases?.includes(ofB.name) === true || ofB.aliases?.includes(ofA.name) === true;
    if (!how.isContinuous || ofA.number !== ofB.number) return false;
    if (ofA.type === ofB.type) return true;
    // the values show whether another type reads the same, except that every number fits an enum
    const hasEnum = (enumOf(a, ofA.name) ?? enumOf(b, ofB.name)) !== undefined;
    return !isDefault(a, ofA.name) && (how.isStepwise === true || !hasEnum);
  };
  const added = declaredOnlyBy(b, a);
  const names = new Map<string, string>();
  for (const field of added.length === 0 ? [] : declaredOnlyBy(a, b)) {
    const at = added.findIndex((one) => isRenamed(field, one));
    const [renamed] = at < 0 ? [] : added.splice(at, 1);
    if (renamed !== undefined) names.set(field.name, renamed.name);
  }
  return names;
}

function declaredOnlyBy(record: DecodedRecord, other: DecodedRecord): DeclaredField[] {
  const absent = record.declared.filter(({ name }) => !other.has(name));
  const names = new Set(absent.length === 0 ? [] : other.declared.map(({ name }) => name));
  return absent.filter(({ name }) => !names.has(name));
}

/** If the names of both the field and its enum differ, nothing relates their symbols. */
function enumsOf(a: Fields, nameInA: string, b: Fields, nameInB: string): ReturnType<Enums> {
  const [ofA, ofB] = [enumOf(a, nameInA), enumOf(b, nameInB)];
  return nameInA === nameInB || ofA?.name === ofB?.name ? [ofA, ofB] : [];
}

function enumOf(fields: Fields, name: string): DeclaredEnum | undefined {
  return fields instanceof DecodedRecord ? fields.enumOf?.(name) : undefined;
}

/** Both symbols have the same number, and neither version uses the other's symbol for a different one. */
function isRenamedSymbol(a: string, b: string, enums: Enums | undefined): boolean {
  const [ofA, ofB] = enums?.() ?? [];
  if (ofA === undefined || ofB === undefined) return false;
  const symbols = [...ofA.value, ...ofB.value].filter(({ name }) => name === a || name === b);
  return new Set(symbols.map(({ number }) => number)).size === 1;
}

function isDefault(fields: Fields, name: string): boolean {
  const value = fields.get(name) ?? null;
  if (fields instanceof DecodedRecord && fields.absentEnums?.includes(name)) return true;
  if (typeof value !== 'object' || value === null) return !value;
  if (value instanceof Map) return value.size === 0;
  return 'kind' in value ? value.kind === 'float' && value.value === 0 : value.length === 0;
}

function isPromotion(from: DecodedValue, to: DecodedValue, how: Comparison): boolean {
  if (typeof from === 'number' && typeof to === 'bigint') return Number.isInteger(from) && BigInt(from) === to;
  if (typeof from === 'string' && to instanceof Uint8Array) return Buffer.from(from).equals(to);
  // a Protobuf field that has become repeated
  if (how.isProtobuf && Array.isArray(to)) return to.length === 1 && isDeepStrictEqual(from, to[0]);
  // a number of an enum that only one version has a symbol for
  if (how.isProtobuf) return typeof from === 'number' && typeof to === 'string';
  // an Avro union names its branch once it has several
  const [branch] = to instanceof Map && to.size === 1 ? to : [];
  return branch !== undefined && PRIMITIVE_BRANCH.test(branch[0]) && isSameReading(from, branch[1], how);
}
