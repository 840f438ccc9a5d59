import { silentLogger, systemClock } from '@robustmq/core';
import type { EtcdMetaOptions } from './etcd/options.ts';
import type { LevelMeta } from './level-meta.ts';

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
