import { closeSync, fsyncSync, openSync } from 'node:fs';
import { ENGINE_API_VERSION } from '@robustmq/core';

/** An engine that cannot open, to show that the short checks need only its store. */
export function storeEngine(kind: string, open: (settings: Record<string, string>) => unknown) {
  return {
    name: kind,
    version: '1.0.0',
    apiVersion: ENGINE_API_VERSION,
    configSchema: {
      type: 'object',
      additionalProperties: false,
      properties: { address: { type: 'string' }, path: { type: 'string' }, bug: { type: 'string', default: '' } },
    },
    capabilities: { durability: 'fsync', placement: 'cluster', append: true, maxBatchBytes: 1024 * 1024 },
    open: () => Promise.reject(new Error('the engine was opened')),
    store: { kind, open: ({ config }) => open(config), demands: (store) => store.demands },
  };
}

export function sync(path: string): void {
  const fd = openSync(path, 'r');
  try {
    fsyncSync(fd);
  } finally {
    closeSync(fd);
  }
}
