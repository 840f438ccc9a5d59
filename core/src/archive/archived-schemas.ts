/**
 * Keeps a copy of the schema registry's rows next to the manifests, because records name their schemas by id. The copy
 * is the CRC32C of the rest as a u32, a line with its time, and for each row a line with its key and base64 value.
 */
import { crc32c } from '@node-rs/crc32';
import type { ArchiveReader } from '../engine.ts';
import type { Meta, MetaEntry } from '../meta/port.ts';
import { rowCodec } from '../meta/row.ts';
import { rowsOf } from '../meta/rows-of.ts';
import { StorageError } from '../runtime/errors.ts';
import { splitBySize } from '../runtime/split-by-size.ts';
import type { Random } from '../runtime/world.ts';

const SCHEMAS = 'schema/';
/** Each change of the registry rewrites this row. */
export const SCHEMA_HEAD = 'schema/head';
const SKIPPED_IDS = 100_000;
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

type Rows = ReadonlyMap<string, Uint8Array>;

export async function encodeSchemas(meta: Meta, wall: number): Promise<Uint8Array> {
  const lines = [Buffer.alloc(4), Buffer.from(`${Math.floor(wall)}`)];
  for await (const { key, value } of rowsOf(meta, SCHEMAS))
    lines.push(Buffer.from(`\n${key.slice(SCHEMAS.length)} ${Buffer.from(value).toString('base64')}`));
  const bytes = Buffer.concat(lines);
  bytes.writeUInt32BE(crc32c(bytes.subarray(4)) >>> 0);
  return bytes;
}

/** The newest copy in any of the stores, if it is from after `since`. @throws CORRUPT, and the errors of the stores */
export async function readSchemas(stores: readonly { readonly reader: ArchiveReader }[], since = 0): Promise<Rows> {
  let newest: readonly string[] = [`${since}`];
  for (const { reader } of stores) {
    const found = await reader.readSchemas?.();
    if (found === undefined) continue;
    const bytes = Buffer.from(found);
    if (bytes.length < 4 || bytes.readUInt32BE(0) !== crc32c(bytes.subarray(4)) >>> 0)
      throw new StorageError('CORRUPT', "the archive's schemas do not match their CRC", {
        where: `${reader.cluster}/schemas`,
        hint: 'Put an earlier version of that object back, or delete it to continue without its schemas',
      });
    const lines = bytes.toString('utf8', 4).split('\n');
    if (Number(lines[0]) > Number(newest[0])) newest = lines;
  }
  const words = newest.slice(1).map((line) => line.split(' '));
  return new Map(words.map(([key, value = '']) => [SCHEMAS + key, Buffer.from(value, 'base64')]));
}

/**
 * For a Meta that lacks its latest commits. Adds the rows that it does not have, and skips the ids that records and
 * clients may know from later commits.
 * @returns the number of schemas in `rows`
 */
export async function resumeSchemas(meta: Meta, random: Random, rows: Rows = new Map(), skips = 1): Promise<number> {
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
  const lastId = Math.max(own?.lastId ?? 0, archived?.lastId ?? 0) + Math.round(skips * SKIPPED_IDS);
  const value = headCodec.encode({ head: { ...(own ?? archived), lastId } });
  await meta.commit({ id: random.uuid(), puts: [{ key: SCHEMA_HEAD, value }] });
  return [...rows.keys()].filter((key) => key.startsWith(`${SCHEMAS}id/`)).length;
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
