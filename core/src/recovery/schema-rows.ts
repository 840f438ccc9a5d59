/** The schema registry's rows in Meta, as far as a restore must change them. */
import type { Meta, MetaEntry } from '../meta/port.ts';
import { rowCodec } from '../meta/row.ts';
import { splitBySize } from '../runtime/split-by-size.ts';
import type { Random } from '../runtime/world.ts';

export const SCHEMAS = 'schema/';
/** Each change of the registry rewrites this row. */
export const SCHEMA_HEAD = 'schema/head';
const BYTES_PER_CALL = 256 * 1024;
/** Limits the rows per call. */
const MIN_ROW_BYTES = 4096;

interface Head {
  readonly head: { readonly lastId: number };
}

// only the registry writes other fields, and they are kept
const headCodec = rowCodec<Head>('Y', 1, (json) => json as unknown as Head);

interface Subject {
  readonly subject: {
    readonly versions: readonly { readonly version: number; readonly id: number }[];
    readonly erased?: number;
  };
}

const subjectCodec = rowCodec<Subject>('Y', 1, (json) => json as unknown as Subject);

export type SchemaRows = ReadonlyMap<string, Uint8Array>;

/**
 * For a Meta that lacks its latest commits. Adds the rows that it does not have, and skips the ids that records and
 * clients may know from later commits.
 */
export async function resumeSchemas(meta: Meta, random: Random, rows: SchemaRows, skippedIds = 0): Promise<void> {
  const [own, archived] = [(await meta.get(SCHEMA_HEAD))?.value, rows.get(SCHEMA_HEAD)].map(
    (value) => value && headCodec.decode(value, SCHEMA_HEAD).head,
  );
  for (const some of splitBySize([...rows], BYTES_PER_CALL, ([, { length }]) => Math.max(length, MIN_ROW_BYTES))) {
    const results = await meta.commitEach(
      some.map(([key, value]) => ({ id: random.uuid(), guards: [{ key, revision: 0 }], puts: [{ key, value }] })),
    );
    for (const [key, value] of some.filter(([key], at) => !results[at]?.ok && key.startsWith(`${SCHEMAS}subject/`)))
      await addVersions(meta, random, { key, value }, own?.lastId ?? 0);
  }
  const lastId = Math.max(own?.lastId ?? 0, archived?.lastId ?? 0) + skippedIds;
  const value = headCodec.encode({ head: { ...(own ?? archived), lastId } });
  await meta.commit({ id: random.uuid(), puts: [{ key: SCHEMA_HEAD, value }] });
}

/** A schema can be read only through a subject that has it. */
async function addVersions(
  meta: Meta,
  random: Random,
  { key, value: archived }: Pick<MetaEntry, 'key' | 'value'>,
  lastId: number,
): Promise<void> {
  const { subject } = subjectCodec.decode((await meta.get(key))?.value ?? archived, key);
  const versions = [...subject.versions];
  const known = new Set(versions.map(({ id }) => id));
  const theirs = subjectCodec.decode(archived, key).subject;
  const isAhead = !theirs.versions.some(({ id }) => id === versions.at(-1)?.id);
  const mayBeErased = isAhead || (subject.erased ?? 0) > (theirs.erased ?? 0);
  const sharedTo = theirs.versions.findLastIndex(({ id }) => known.has(id));
  for (const [at, one] of theirs.versions.entries())
    if (!known.has(one.id) && (one.id > lastId || (!mayBeErased && at > sharedTo)))
      versions.push({ ...one, version: Math.max(one.version, (versions.at(-1)?.version ?? 0) + 1) });
  if (versions.length === subject.versions.length) return;
  await meta.commit({
    id: random.uuid(),
    puts: [{ key, value: subjectCodec.encode({ subject: { ...subject, versions } }) }],
  });
}
