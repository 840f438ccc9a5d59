import type { JsonSchema } from '@robustmq/core';

export interface SegmentStoreSettings {
  readonly dir?: string;
  readonly walFileBytes: number;
  readonly walFiles: number;
  readonly ringBytes: number;
  readonly checkpointBytes: number;
  readonly markIdleMs: number;
  readonly reserveBytes: number;
  readonly writeBackBytes: number;
  readonly tailBytes: number;
  readonly indexIntervalBytes: number;
  readonly maxOpenFiles: number;
  readonly directWriteBytes?: number;
}

const MiB = 1024 * 1024;

/** Maximum batch size. One batch fits in the smallest ring, and two in the smallest WAL file. */
export const MAX_BATCH_BYTES: number = 16 * MiB;

export const DIRECT_WRITE_BYTES: number = 256 * 1024;

export const STORE_DEFAULTS: SegmentStoreSettings = {
  walFileBytes: 64 * MiB,
  walFiles: 8,
  ringBytes: 32 * MiB,
  checkpointBytes: 64 * MiB,
  markIdleMs: 50,
  reserveBytes: 64 * MiB,
  writeBackBytes: MiB,
  tailBytes: 64 * MiB,
  indexIntervalBytes: 64 * 1024,
  maxOpenFiles: 2048,
  directWriteBytes: DIRECT_WRITE_BYTES,
};

/** The settings as properties of an engine's schema. */
export const STORE_PROPERTIES: Readonly<Record<string, JsonSchema>> = {
  dir: {
    type: 'string',
    format: 'directory',
    minLength: 1,
    description: 'Directory of this instance; by default one in the data directory of the node',
  },
  walFileBytes: size(
    'walFileBytes',
    40 * MiB,
    'Size of one file of the write-ahead log; larger than ringBytes by at least 1 MiB',
  ),
  walFiles: {
    type: 'integer',
    minimum: 3,
    maximum: 1024,
    default: STORE_DEFAULTS.walFiles,
    description: 'Number of files of the write-ahead log, which are reused in turn',
  },
  ringBytes: size(
    'ringBytes',
    20 * MiB,
    'Memory for appends waiting to be written to disk, shared by all segments; when it is full, writers wait',
  ),
  checkpointBytes: size(
    'checkpointBytes',
    MiB,
    'Bytes written to the write-ahead log before segment files are synced; with over 256 written segments, up to four times as many. A start after a crash replays this much',
  ),
  markIdleMs: {
    type: 'integer',
    minimum: 1,
    maximum: 50,
    default: STORE_DEFAULTS.markIdleMs,
    description: 'Mark the end of the write-ahead log as complete after this much idle time',
  },
  reserveBytes: size(
    'reserveBytes',
    0,
    'Free space on the disk below which appends are refused with DISK_FULL. Consumer state may use half of this reserve; the rest is for metadata, sealing and deleting',
  ),
  directWriteBytes: size(
    'directWriteBytes',
    0,
    'Appends of at least this size are written once, to the segment file, instead of also to the write-ahead log. 0 turns this off',
  ),
  writeBackBytes: size('writeBackBytes', 4096, 'Write a segment to its file once it has this much in memory'),
  tailBytes: size(
    'tailBytes',
    20 * MiB,
    'Memory for committed data that is not yet in segment files; above this limit the oldest is written, and at twice the limit writers wait',
  ),
  indexIntervalBytes: size('indexIntervalBytes', 4096, 'Distance between two entries of the index of a segment'),
  maxOpenFiles: {
    type: 'integer',
    minimum: 16,
    maximum: 100_000,
    default: STORE_DEFAULTS.maxOpenFiles,
    description: "Maximum number of segment files kept open; fewer if the process's limit on open files is low",
  },
};

function size(name: Exclude<keyof SegmentStoreSettings, 'dir'>, minimum: number, description: string): JsonSchema {
  return { type: 'integer', minimum, maximum: 2 ** 30, default: STORE_DEFAULTS[name], description };
}
