import { join } from 'node:path';
import type { Clock, Random, StorageAdapter } from '@robustmq/core';
import type { Config } from '@robustmq/core/internal/config';
import type { StoreLeases } from '@robustmq/core/internal/engine';
import { TABLE_DIRECTORY } from '@robustmq/core/internal/settings';
import { segmentIdPrefix } from '@robustmq/core/internal/shard';
import { tableStoreError, unsharedDirectoryError } from '@robustmq/core/internal/topics';
import type { TableStore, TableStores } from '@robustmq/tables';
import { leaseFiles } from '../../node/directory-lease.ts';
import type { NodeEngines } from '../../node/node-engines.ts';
import { listTableFolder } from './list-access.ts';
import { TableDirectory } from './table-directory.ts';

export interface TableStoresOptions {
  readonly config: Pick<Config, 'data' | 'tables'>;
  readonly isCluster: boolean;
  readonly clusterId: string | undefined;
  readonly leases: StoreLeases;
  readonly engines: NodeEngines;
  readonly storage: StorageAdapter;
  readonly clock: Clock;
  readonly random: Random;
  /** Called if `tables.dir` belongs to a newer copy of this node. */
  onDirectoryLost(error: Error): void;
}

export async function tableStores(options: TableStoresOptions): Promise<TableStores> {
  const { config, isCluster } = options;
  const files = new TableDirectory(config.tables?.dir ?? join(config.data, 'tables'), options);
  // the default directory is copied together with the node
  const directory = config.tables?.dir === undefined ? files : await withLease(files, options);
  return async (name, topicName) => {
    if (name !== TABLE_DIRECTORY) return instanceStore(name, topicName, options);
    if (isCluster && config.tables?.dir === undefined) throw unsharedDirectoryError();
    return directory;
  };
}

async function withLease(
  directory: TableDirectory,
  { leases, clusterId, onDirectoryLost }: TableStoresOptions,
): Promise<TableStore> {
  const { url, readerConfig } = directory;
  const lease = await leases.open({
    id: 'tables',
    where: url,
    lost: onDirectoryLost,
    ...leaseFiles(directory, clusterId),
  });
  // every node holds it, so that a failover does not wait; the next change reports a failure
  lease.acquire().catch(() => {});
  return {
    url,
    readerConfig,
    put: (file, bytes) => lease.confirm().then(() => directory.put(file, bytes)),
    get: (file, maxBytes) => directory.get(file, maxBytes),
    list: (folder) => directory.list(folder),
    delete: (file) => lease.confirm().then(() => directory.delete(file)),
  };
}

function instanceStore(name: string, topicName: string, { engines, storage }: TableStoresOptions): TableStore {
  const topic = storage.topic(topicName);
  const configured = engines.get(name);
  const location = configured?.definition.tableLocation?.(configured.config);
  // usage is attributed to topics by the prefix of a segment id
  const files = engines.instances.get(name)?.engine.tableFiles?.(topic ? `${segmentIdPrefix(topic.id)}table` : '');
  if (location === undefined || files === undefined) throw tableStoreError(name, engines.instances);
  return {
    ...location,
    put: (file, bytes) => files.put(file, bytes),
    get: (file, maxBytes) => files.get(file, maxBytes),
    list: (folder) => listTableFolder(files, name, folder),
    delete: (file) => files.delete(file),
  };
}
