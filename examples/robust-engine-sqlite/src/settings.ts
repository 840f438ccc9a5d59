import type { JsonSchema, SettingsOf } from '@robustmq/core/engine';

const MiB = 1024 * 1024;

export const MAX_BATCH_BYTES: number = 4 * MiB;

/**
 * The settings that a user may write next to `use: sqlite`. The `Settings` type is derived from this schema, so the two
 * always agree.
 */
export const SETTINGS = {
  type: 'object',
  additionalProperties: false,
  properties: {
    dir: {
      type: 'string',
      minLength: 1,
      description: "Directory of this instance; defaults to one in the node's data directory",
    },
    windowBytes: {
      type: 'integer',
      minimum: 2 * MAX_BATCH_BYTES,
      default: 16 * MiB,
      description: 'Maximum bytes of appends in flight to the disk; writers wait at this limit',
    },
    reserveBytes: {
      type: 'integer',
      minimum: 0,
      default: 16 * MiB,
      description: 'Appends are rejected when free disk space falls below this, which leaves space to seal and recover',
    },
    proofIdleMs: {
      type: 'integer',
      minimum: 1,
      maximum: 1000,
      default: 20,
      description: 'Idle time in milliseconds after which the number of commits is recorded outside the database',
    },
  },
} as const satisfies JsonSchema;

/** `dir` is optional. Settings with a default are always present. */
export type Settings = SettingsOf<typeof SETTINGS>;
