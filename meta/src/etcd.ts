import { type Clock, type Logger, silentLogger, systemClock } from '@robustmq/core';
import type { EtcdAccess } from './etcd/access.ts';
import type { LevelMeta } from './level-meta.ts';

export interface EtcdMetaOptions extends EtcdAccess {
  /** Prefix of all keys. Clusters that share an etcd need different prefixes. */
  readonly prefix?: string;
  readonly clock?: Clock;
  readonly logger?: Logger;
}

/** Opens Meta on etcd. The first call loads gRPC. @throws META_UNAVAILABLE with the reason; TLS_INVALID */
export async function openEtcdMeta(options: EtcdMetaOptions): Promise<LevelMeta> {
  const { EtcdMeta } = await import('./etcd/etcd-meta.ts');
  const { prefix = 'robustmq/', clock = systemClock, logger = silentLogger } = options;
  const meta = new EtcdMeta({ ...options, prefix, clock, logger });
  try {
    await meta.get('');
    return meta;
  } catch (error) {
    await meta.close();
    throw error;
  }
}
