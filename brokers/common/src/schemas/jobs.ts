/**
 * Messages between the main thread and a schema worker. Schemas are identified by keys, and sent when the worker asks
 * for them.
 */
import type { Forms, Notation } from './format.ts';

export type Job =
  /** Returns the digests of the schema's exact and normal forms. */
  | { readonly kind: 'forms'; readonly key: number }
  | { readonly kind: 'render'; readonly key: number; readonly as: Notation }
  | { readonly kind: 'conflicts'; readonly reader: number; readonly writer: number }
  | (PackedPayloads & { readonly kind: 'check' })
  | (PackedPayloads & { readonly kind: 'decode'; readonly maxCharacters: number });

/** The payloads are concatenated in `bytes`. */
export interface PackedPayloads {
  readonly bytes: Uint8Array;
  readonly lengths: Uint32Array;
  readonly runs: readonly PayloadRun[];
}

export interface PrintedPayload {
  readonly json: string;
  readonly isTruncated: boolean;
}

export interface ComparedPayload extends PrintedPayload {
  /** The first of the run's `versions` that fits, and one that reads the payload differently. */
  readonly version?: number;
  readonly rival?: PrintedPayload & { readonly version: number };
}

/** Consecutive payloads that are read in the same way. */
export interface PayloadRun {
  count: number;
  readonly key: number;
  readonly isFramed: boolean;
  /** All versions that may have written them, in the order of preference. The first has `key`. */
  readonly versions?: readonly { readonly key: number; readonly version: number }[];
}

export interface Results {
  readonly forms: Forms;
  readonly render: string;
  readonly conflicts: readonly string[];
  /** The reason for each payload that does not match, by index. */
  readonly check: ReadonlyMap<number, string>;
  /** For each payload, its JSON or why it does not match. */
  readonly decode: readonly (ComparedPayload | string)[];
}

export interface ClientJob {
  readonly client: string;
  readonly job: Job;
  /** Does not include the time to compile the schemas. */
  readonly limitMs: number;
}

/** Asks the worker to answer this client's waiting jobs with `null`, without running them. */
export interface Recall {
  readonly recall: string;
}
