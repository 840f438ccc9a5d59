import type { Clock, Logger } from '@robustmq/core';
import type { EtcdAccess } from './access.ts';

export interface EtcdMetaOptions extends EtcdAccess {
  /** Prefix of all keys. Clusters that share an etcd need different prefixes. */
  readonly prefix?: string;
  readonly clock?: Clock;
  readonly logger?: Logger;
}
