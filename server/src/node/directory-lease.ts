import type { BlobStore } from '@robustmq/core';
import type { LeasedStore } from '@robustmq/core/internal/engine';

const MAX_LEASE_BYTES = 4096;

/** Keeps a cluster's lease in a directory that other clusters may use too. */
export function leaseFiles(
  directory: Pick<BlobStore, 'get' | 'put' | 'delete'>,
  clusterId: string | undefined,
): Pick<LeasedStore, 'get' | 'put' | 'delete'> {
  return {
    get: (name) => directory.get(`.lease-${clusterId}-${name}`, MAX_LEASE_BYTES),
    put: (name, value) => directory.put(`.lease-${clusterId}-${name}`, value),
    delete: (name) => directory.delete(`.lease-${clusterId}-${name}`),
  };
}
