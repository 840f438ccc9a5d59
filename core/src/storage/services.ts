import type { StorageAdapter } from '../adapter.ts';
import type { RestoreChecks } from '../archive/restore-checks.ts';
import type { SchemaCopies } from '../archive/schema-copies.ts';
import type { Mirrors } from '../mirror/mirrors.ts';
import type { Holds } from '../settings/hold.ts';
import type { Pins } from '../shard/pins.ts';
import type { Readers } from '../shard/readers/readers.ts';
import type { AppendFences } from '../shard/write/append-fences.ts';
import type { KeptSegments } from '../topics/kept-segments.ts';
import type { Undo } from '../topics/undo.ts';

/** The parts of a node's storage that this repository's packages use, and that plug-ins do not see. */
export interface StorageServices {
  readonly readers: Readers;
  readonly holds: Holds;
  readonly pins: Pins;
  readonly fences: AppendFences;
  readonly keptSegments: KeptSegments;
  readonly keptTopics: Undo;
  /** See `topics/last-reads.ts`. */
  allowLastReads(topicId: string): Promise<void>;
  /** See `TopicChanges.releaseName`. */
  releaseName(name: string): Promise<void>;
  readonly restoreChecks: RestoreChecks;
  readonly schemaCopies: SchemaCopies;
  readonly mirrors: Mirrors;
  /**
   * What the brokers on this storage share with each other. It starts empty, and core knows none of its members: the
   * package that owns a member declares its type, as `BrokerServices` in brokers/common does.
   */
  readonly brokers: object;
}

export function servicesOf(storage: StorageAdapter): StorageServices {
  // core's storage is the only adapter, and the contract cannot name the layers above it
  return (storage as StorageAdapter & { readonly services: StorageServices }).services;
}
