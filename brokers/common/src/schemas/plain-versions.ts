/** A stored payload without a schema id does not say which version wrote it, and its bytes may fit several. */
import type { Subject, SubjectVersion } from './schema.ts';

export interface PlainVersions {
  /** One for each schema, newest first. Records outlive their version, so soft-deleted versions follow. */
  readonly versions: readonly SubjectVersion[];
  /** Why a version that is not in the list may have written a payload. */
  readonly doubt: string | undefined;
}

/** A thread keeps all these versions compiled. The first `anySize` are exempt from the limit on their total size. */
export const PLAIN_LIMITS = { versions: 1000, characters: 8_388_608, anySize: 16 } as const;

export function plainVersionsOf(
  { name, versions, erased = 0 }: Subject,
  sizeOf: (id: number) => number,
): PlainVersions {
  const ordered = versions.toReversed().sort((a, b) => Number(a.deleted ?? 0) - Number(b.deleted ?? 0));
  const distinct = [...Map.groupBy(ordered, ({ id }) => id).values()].flatMap((same) => same.slice(0, 1));
  let characters = 0;
  const tried = distinct.slice(0, PLAIN_LIMITS.versions).filter(({ id }, at) => {
    characters += sizeOf(id);
    return at < PLAIN_LIMITS.anySize || characters <= PLAIN_LIMITS.characters;
  });
  let doubt: string | undefined;
  if (tried.length < distinct.length) doubt = `only ${tried.length} versions of ${name} can be compared`;
  // a gap in the numbers also shows a deletion that was not counted
  if (erased > 0 || versions.length < (versions.at(-1)?.version ?? 0))
    doubt = `a version of ${name} was permanently deleted`;
  return { versions: tried, doubt };
}
