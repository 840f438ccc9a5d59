import type { Shard, StorageAdapter } from '@robustmq/core';
import { servicesOf } from '@robustmq/core/internal/storage';

export const OMISSIONS = {
  batch: 'batches were skipped because they cannot be decoded, or exceed 64 MiB when decompressed',
  headers: 'records were read without the headers that exceed a limit',
  mqtt: 'records were not delivered over MQTT because their key is no valid name there',
} as const;

export type Omission = keyof typeof OMISSIONS;

export type OnOmitted = (kind: Omission) => void;

/** Receives what a node's consumers did not get of stored records. */
export class OmissionWatch {
  readonly report: (kind: Omission, topic: string) => void;

  constructor(report: OmissionWatch['report']) {
    this.report = report;
  }
}

export function omissionsIn(storage: StorageAdapter, { topic }: Pick<Shard, 'topic'>): OnOmitted {
  return (kind) => servicesOf(storage).brokers.get(OmissionWatch)?.report(kind, topic.name);
}
