/** Makes the tables of a test write what releases up to 0.1.1 wrote. */
import { onTestFinished, vi } from 'vitest';
import { Draft } from '../src/draft.ts';
import { AvroFile, intMap, optional, record, required, typeOf } from '../src/iceberg/avro-file.ts';
import { COUNTS_FIELDS } from '../src/iceberg/counts.ts';
import { STANDARD_LAYOUT } from '../src/iceberg/manifest-entry.ts';

const TRACKING = [
  required(0, 'status', 'int'),
  optional(1, 'snapshot_id', 'long'),
  optional(3, 'sequence_number', 'long'),
  optional(4, 'file_sequence_number', 'long'),
];
const PATH = [required(134, 'content', 'int'), required(100, 'file_path', 'string')];
const FORMAT = required(101, 'file_format', 'string');
const DAY = optional(1000, 'timestamp_day', { type: 'int', logicalType: 'date' });
const REST = [
  required(102, 'partition', record('r102', [DAY])),
  required(103, 'record_count', 'long'),
  required(104, 'file_size_in_bytes', 'long'),
  optional(125, 'lower_bounds', intMap(126, 127, 'bytes')),
  optional(128, 'upper_bounds', intMap(129, 130, 'bytes')),
];
const FLAT_ENTRY = typeOf([...TRACKING, ...PATH, { name: 'counts', type: 'bytes' }, ...REST]);
const PARQUET = typeOf([FORMAT]).toBuffer({ file_format: 'PARQUET' });

/** Its entries have no counts. */
export const LAYOUT_OF_A633BC55 = layoutOf([FORMAT], () => Buffer.from('PARQUET'));

export const LAYOUT_OF_0_1_1 = layoutOf(
  [required(105, 'block_size_in_bytes', 'long'), FORMAT, ...COUNTS_FIELDS],
  ({ counts }) => Buffer.concat([PARQUET, counts]),
);

/** @returns a function after which the running nodes write standard manifests, and repair the tables */
export function writeLegacyTables() {
  const { open } = Draft;
  const spies = new Set([
    vi.spyOn(STANDARD_LAYOUT, 'encode').mockImplementation((...all) => LAYOUT_OF_0_1_1.encode(...all)),
  ]);
  const openLegacy = (context, folder, base) => {
    // a repair waits while another one runs in its store
    spies.add(vi.spyOn(context.slots.repairing, 'has').mockReturnValue(true));
    return open(context, folder, { ...base, isStandard: undefined });
  };
  spies.add(vi.spyOn(Draft, 'open').mockImplementation(openLegacy));
  const upgrade = () => {
    for (const spy of spies) spy.mockRestore();
  };
  onTestFinished(upgrade);
  return upgrade;
}

function layoutOf(fields, bytesOf) {
  const dataFile = required(2, 'data_file', record('r2', [...PATH, ...fields, ...REST]));
  const toBuffer = (entry) => FLAT_ENTRY.toBuffer({ ...entry, counts: bytesOf(entry) });
  return new AvroFile(record('manifest_entry', [...TRACKING, dataFile]), { toBuffer });
}
