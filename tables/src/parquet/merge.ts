/** Copies our own files column by column, without assembling their rows. */
import { parquetMetadata } from 'hyparquet/src/metadata.js';
import { type Chunk, readChunk, takeChunk } from './chunk.ts';
import { ColumnBuffer } from './column-buffer.ts';
import { type FileWriter, LEVEL_BYTES } from './file-writer.ts';
import type { Layout, LayoutNode, Leaf } from './layout.ts';

/** Where a column's content comes from. */
interface Origin {
  readonly leaf: Leaf;
  readonly chunk: Chunk;
  /** Set if the file lacks the column: its innermost parent that the file has. The chunk is of another child. */
  readonly parent?: LayoutNode;
}

const RAW_STATISTICS = { timestampFromMicroseconds: (micros: bigint) => micros, dateFromDays: (days: number) => days };

/** Appends the rows of a file, which may have earlier columns. Small row groups are joined up to `groupBytes`. */
export function appendFile(writer: FileWriter, file: Uint8Array, groupBytes: number): void {
  const { layout } = writer;
  for (const chunks of rowGroupsOf(file, layout)) {
    const origins = originsOf(layout, layout.root, chunks);
    const originOf = (index: number): Origin => origins[index] ?? fail('it has none of the columns');
    const bytes = origins.reduce(
      (sum, { chunk, parent }) => sum + LEVEL_BYTES * chunk.count + (parent ? 0 : chunk.uncompressedBytes),
      0,
    );
    if (bytes >= groupBytes / 4) copyGroup(writer, originOf);
    else {
      for (const [index, column] of writer.columns.entries()) fill(column, originOf(index));
      writer.bufferedBytes += bytes;
      if (writer.bufferedBytes >= groupBytes) writer.endGroup();
    }
  }
}

/** Appends the rows whose offset is below their shard's end. @returns whether there were any */
export function appendRowsBelow(writer: FileWriter, file: Uint8Array, ends: readonly number[]): boolean {
  const { layout } = writer;
  let hasRows = false;
  for (const chunks of rowGroupsOf(file, layout)) {
    const origins = originsOf(layout, layout.root, chunks);
    const read = (index: number): ColumnBuffer => {
      const [leaf, origin] = [layout.leaves[index], origins[index]];
      return leaf && origin ? fill(new ColumnBuffer(leaf), origin) : fail('it has none of the columns');
    };
    const [shards, offsets] = [read(0).values.bytes, read(1).values.bytes];
    const isKept = Array.from(
      { length: shards.length / 4 },
      (_, row) => offsets.readBigInt64LE(8 * row) < (ends[shards.readInt32LE(4 * row)] ?? 0),
    );
    if (!isKept.includes(true)) continue;
    hasRows = true;
    writer.addGroup((column, index) => takeChunk(column.takeRows(read(index), isKept)));
  }
  return hasRows;
}

/** The chunks of each row group, by field id. */
function* rowGroupsOf(file: Uint8Array, layout: Layout): Generator<Map<number, Chunk>> {
  const { schema, row_groups } = parquetMetadata(file, { parsers: RAW_STATISTICS });
  const ids = schema.filter(({ type }) => type !== undefined).map(({ field_id }) => field_id);
  const types = new Map(layout.leaves.map(({ id, type }) => [id, type]));
  for (const { columns } of row_groups)
    yield new Map(
      columns.map(({ meta_data: meta }, index) => {
        const id = ids[index] ?? 0;
        if (meta?.codec !== 'ZSTD' || meta.encodings.join() !== 'PLAIN,RLE') fail('another program has written it');
        const { type, statistics } = meta;
        const wider = type === 'INT32' ? 'INT64' : type === 'FLOAT' ? 'DOUBLE' : type;
        if (types.get(id) !== type && types.get(id) !== wider) fail(`the table has no ${type} column with id ${id}`);
        const start = Number(meta.data_page_offset);
        const bytes = file.subarray(start, start + Number(meta.total_compressed_size));
        const uncompressedBytes = Number(meta.total_uncompressed_size);
        return [id, { type, bytes, count: Number(meta.num_values), uncompressedBytes, statistics }];
      }),
    );
}

/** One for each column under the node, or none if the file lacks the node. */
function originsOf(layout: Layout, node: LayoutNode, chunks: ReadonlyMap<number, Chunk>): Origin[] {
  const [leaf, chunk] = [layout.leaves[node.firstLeaf], chunks.get(node.id)];
  if (leaf !== undefined && chunk !== undefined) return [{ leaf, chunk }];
  const found = node.children.map((child) => ({ child, origins: originsOf(layout, child, chunks) }));
  const sibling = found.find(({ origins }) => origins.length > 0)?.origins[0];
  if (sibling === undefined) return [];
  return found.flatMap(({ child, origins }) =>
    origins.length > 0
      ? origins
      : new Array<Origin>(child.endLeaf - child.firstLeaf).fill({ ...sibling, parent: node }),
  );
}

/** Keeps a row group as it is. Only widened and added columns are encoded. */
function copyGroup(writer: FileWriter, originOf: (index: number) => Origin): void {
  writer.endGroup();
  const encoded = new Map<string, Chunk>();
  writer.addGroup((column, index) => {
    const [origin, { id, type, definition, repetition }] = [originOf(index), column.leaf];
    if (origin.parent === undefined && origin.chunk.type === type) return origin.chunk;
    // added columns with the same parent and levels have the same bytes
    const key = `${origin.parent?.id ?? id} ${definition} ${repetition}`;
    const chunk = encoded.get(key) ?? takeChunk(fill(column, origin));
    encoded.set(key, chunk);
    return chunk;
  });
}

function fill(column: ColumnBuffer, { leaf, chunk, parent }: Origin): ColumnBuffer {
  const source = parent === undefined ? column : new ColumnBuffer(leaf);
  readChunk(chunk, source);
  if (parent === undefined) return column;
  // an added column has one null for each occurrence of its parent
  const [definitions, repetitions] = [source.definitions.bytes, source.repetitions.bytes];
  for (let at = 0; at < source.count; at++) {
    const repetition = repetitions[at] ?? 0;
    if (repetition <= parent.repetition)
      column.addLevels(Math.min(definitions[at] ?? 0, parent.definition), repetition);
  }
  source.clear();
  return column;
}

function fail(reason: string): never {
  throw new Error(`a data file cannot be merged: ${reason}`);
}
