import type { Shard, StorageAdapter } from '@robustmq/core';
import { brokerServicesOf } from '../services/broker-services.ts';
import type { Omission } from '../services/omission.ts';

export type OnOmitted = (kind: Omission) => void;

export function omissionsIn(storage: StorageAdapter, { topic }: Pick<Shard, 'topic'>): OnOmitted {
  return (kind) => brokerServicesOf(storage).omissionWatch?.(kind, topic.name);
}
