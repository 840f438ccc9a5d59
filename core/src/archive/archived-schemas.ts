/**
 * Keeps a copy of the schema registry's rows next to the manifests, because records name their schemas by id. The copy
 * is the CRC32C of the rest as a u32, a line with its time, and for each row a line with its key and base64 value.
 */
import { crc32c } from '@node-rs/crc32';
import type { ArchiveReader } from '../engine.ts';
import type { Meta } from '../meta/port.ts';
import { rowsOf } from '../meta/rows-of.ts';
import { SCHEMAS, type SchemaRows } from '../recovery/schema-rows.ts';
import { StorageError } from '../runtime/errors.ts';

export async function encodeSchemas(meta: Meta, wall: number): Promise<Uint8Array> {
  const lines = [Buffer.alloc(4), Buffer.from(`${Math.floor(wall)}`)];
  for await (const { key, value } of rowsOf(meta, SCHEMAS))
    lines.push(Buffer.from(`\n${key.slice(SCHEMAS.length)} ${Buffer.from(value).toString('base64')}`));
  const bytes = Buffer.concat(lines);
  bytes.writeUInt32BE(crc32c(bytes.subarray(4)) >>> 0);
  return bytes;
}

/** The newest copy in any of the stores, if it is from after `since`. @throws CORRUPT, and the errors of the stores */
export async function readSchemas(
  stores: readonly { readonly reader: ArchiveReader }[],
  since = 0,
): Promise<SchemaRows> {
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
