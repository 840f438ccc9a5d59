import type { JsonSchema } from '@robustmq/core';

/** The settings common to all object-store engines. The schema below has their descriptions and defaults. */
export interface ObjectSettings {
  readonly prefix: string;
  readonly requestTimeoutMs: number;
  readonly patienceMs: number;
  readonly flushBytes: number;
  /** If it is not set, it follows the store's speed. */
  readonly flushIntervalMs?: number;
  readonly idleFlushMs: number;
  readonly uploads: number;
  readonly windowBytes: number;
  readonly cacheBytes: number;
  readonly pieceBytes: number;
  readonly readAheadPieces: number;
  readonly blockBytes: number;
  readonly partBytes: number;
  readonly partsAtOnce: number;
  readonly hotRequests: number;
  readonly coldRequests: number;
  readonly coldGetsPerSecond: number;
  readonly orphanGraceMs: number;
  readonly requestBudget: { readonly putsPerHour?: number; readonly getsPerHour?: number };
  readonly prices: Prices;
}

export interface Prices {
  readonly per1000Puts: number;
  readonly per1000Gets: number;
  readonly perGbMonth: number;
  readonly perGbRead: number;
}

const KiB = 1024;
const MiB = 1024 * KiB;

export const MAX_BATCH_BYTES: number = 16 * MiB;

/** Keeps a busy node at four billed requests a second. */
export const CLOUD_FLUSH_INTERVAL_MS = 250;

/** The schema of `flushIntervalMs` for an engine that does not know how fast its store is. */
export const MEASURED_FLUSH_INTERVAL: JsonSchema = {
  type: 'integer',
  unit: 'ms',
  minimum: 1,
  description: 'Time between two write-ahead objects of a busy node; if not set, 250ms, or less on a fast store',
};

export const text = (description: string): JsonSchema => ({ type: 'string', minLength: 1, description });
export const wholeNumber = (description: string, fallback: number, minimum: number, maximum: number): JsonSchema => ({
  type: 'integer',
  minimum,
  maximum,
  default: fallback,
  description,
});
export const size = (description: string, fallback: number, minimum: number): JsonSchema => ({
  type: 'integer',
  unit: 'bytes',
  minimum,
  default: fallback,
  description,
});
export const duration = (description: string, fallback: number, minimum: number): JsonSchema => ({
  type: 'integer',
  unit: 'ms',
  minimum,
  default: fallback,
  description,
});
const price = (description: string, fallback: number): JsonSchema => ({
  type: 'number',
  minimum: 0,
  default: fallback,
  description,
});

/** The schema of the `prices` setting. `source` names the offer whose list prices in US dollars are the defaults. */
export const pricesSchema = (source: string, defaults: Prices): JsonSchema => ({
  type: 'object',
  additionalProperties: false,
  default: {},
  description: `Prices of the store, in any currency; the defaults are those of ${source}, in US dollars`,
  properties: {
    per1000Puts: price('1,000 PUT, POST or LIST', defaults.per1000Puts),
    per1000Gets: price('1,000 GET or HEAD', defaults.per1000Gets),
    perGbMonth: price('Storage of 1 GiB for a month', defaults.perGbMonth),
    perGbRead: price('1 GiB read; 0 within a region', defaults.perGbRead),
  },
});

export const OBJECT_PROPERTIES: Readonly<Record<string, JsonSchema>> = {
  prefix: {
    type: 'string',
    default: '',
    maxLength: 200,
    description: 'Prefix of every key, such as robust/; each cluster has its own folder below it',
  },
  requestTimeoutMs: duration('How long one request may take', 20_000, 100),
  patienceMs: duration('How long a failed request is retried before the operation fails', 30_000, 0),
  flushBytes: size('Put a write-ahead object at this size', 8 * MiB, 64 * KiB),
  flushIntervalMs: duration('Time between two write-ahead objects of a busy node', CLOUD_FLUSH_INTERVAL_MS, 1),
  idleFlushMs: duration(
    'How long the first append after an idle period waits for more appends to batch with it',
    10,
    0,
  ),
  uploads: wholeNumber('Maximum concurrent uploads of write-ahead objects', 8, 1, 64),
  windowBytes: size('Memory for appends that are not durable yet; when it is full, writers wait', 64 * MiB, 16 * MiB),
  cacheBytes: size('Cache for pieces of objects that were written or read recently', 128 * MiB, 8 * MiB),
  pieceBytes: size(
    'Size of the aligned pieces that objects are read in; a sixteenth of it for write-ahead objects',
    4 * MiB,
    64 * KiB,
  ),
  readAheadPieces: wholeNumber('Largest read-ahead, in pieces', 8, 0, 64),
  blockBytes: size('Bytes of batches per index entry of a sealed segment', 256 * KiB, 4 * KiB),
  partBytes: size('Size of the parts that large objects are uploaded in', 16 * MiB, 5 * MiB),
  partsAtOnce: wholeNumber('Maximum concurrent part uploads of one object', 3, 1, 16),
  hotRequests: wholeNumber('Maximum concurrent requests for live data', 32, 1, 512),
  coldRequests: wholeNumber('Maximum concurrent reads of sealed segments', 16, 1, 512),
  coldGetsPerSecond: wholeNumber('Limit for reads of sealed segments per second', 200, 1, 100_000),
  orphanGraceMs: duration('Delete the orphan objects left by a crash within this time', 86_400_000, 1000),
  requestBudget: {
    type: 'object',
    additionalProperties: false,
    default: {},
    description: 'Requests that this instance may make; writers wait when it is used up',
    properties: {
      putsPerHour: {
        type: 'integer',
        minimum: 60,
        description: 'PUT, POST and LIST requests, including part uploads; unlimited if not set',
      },
      getsPerHour: { type: 'integer', minimum: 60, description: 'GET and HEAD requests; unlimited if not set' },
    },
  },
  prices: pricesSchema('S3 Standard in us-east-1 in 2025', {
    per1000Puts: 0.005,
    per1000Gets: 0.0004,
    perGbMonth: 0.023,
    perGbRead: 0,
  }),
};
