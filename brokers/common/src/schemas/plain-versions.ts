/** A stored payload without a schema id does not say which version wrote it, and its bytes may fit several. */
import { isDeepStrictEqual } from 'node:util';
import type { Subject, SubjectVersion } from './schema.ts';
import type { DecodedValue } from './value.ts';

export interface PlainVersions {
  /** One for each schema, newest first. Records outlive their version, so soft-deleted versions follow. */
  readonly versions: readonly SubjectVersion[];
  /** Why a version that is not in the list may have written a payload. */
  readonly doubt: string | undefined;
}

type Fields = ReadonlyMap<string, DecodedValue>;

export const MAX_PLAIN_VERSIONS = 16;

const PRIMITIVE_BRANCH = /^(boolean|int|long|float|double|bytes|string|array)$/;

export function plainVersionsOf({ name, versions, erased = 0 }: Subject): PlainVersions {
  const ordered = versions.toReversed().sort((a, b) => Number(a.deleted ?? 0) - Number(b.deleted ?? 0));
  const distinct = [...Map.groupBy(ordered, ({ id }) => id).values()].flatMap((same) => same.slice(0, 1));
  let doubt: string | undefined;
  if (distinct.length > MAX_PLAIN_VERSIONS) doubt = `${name} has more than ${MAX_PLAIN_VERSIONS} versions`;
  // older releases do not count their deletions, but most leave a gap in the numbers
  if (erased > 0 || versions.length < (versions.at(-1)?.version ?? 0))
    doubt = `a version of ${name} was permanently deleted`;
  return { versions: distinct.slice(0, MAX_PLAIN_VERSIONS), doubt };
}

/** Whether two versions read the same bytes as the same data, although perhaps as different types. */
export function isSameReading(a: DecodedValue, b: DecodedValue, isProtobuf: boolean): boolean {
  if (a === b) return true;
  if (a instanceof Map && b instanceof Map) return isSameRecord(a, b, isProtobuf);
  if (Array.isArray(a) && Array.isArray(b))
    return a.length === b.length && a.every((item, at) => isSameReading(item, b[at] ?? null, isProtobuf));
  return isPromotion(a, b, isProtobuf) || isPromotion(b, a, isProtobuf) || isDeepStrictEqual(a, b);
}

function isSameRecord(a: Fields, b: Fields, isProtobuf: boolean): boolean {
  let shared = 0;
  for (const [name, member] of a) {
    const other = b.get(name);
    if (other === undefined) continue;
    if (!isSameReading(member, other, isProtobuf)) return false;
    shared++;
  }
  if (!isProtobuf) return shared === a.size && shared === b.size;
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

function isPromotion(from: DecodedValue, to: DecodedValue, isProtobuf: boolean): boolean {
  if (typeof from === 'number' && typeof to === 'bigint') return Number.isInteger(from) && BigInt(from) === to;
  if (typeof from === 'string' && to instanceof Uint8Array) return Buffer.from(from).equals(to);
  // a number of an enum that only one version has a symbol for
  if (isProtobuf) return typeof from === 'number' && typeof to === 'string';
  // an Avro union names its branch once it has several
  const [branch] = to instanceof Map && to.size === 1 ? to : [];
  return branch !== undefined && PRIMITIVE_BRANCH.test(branch[0]) && isSameReading(from, branch[1], false);
}
