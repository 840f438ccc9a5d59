import type { EngineDefinition } from '@robustmq/core/engine';
import { defineKeyValueEngine } from '@robustmq/engine-key-value';
import { openStore, type Settings } from './store.ts';

const engine: EngineDefinition<Settings> = defineKeyValueEngine<Settings>({
  name: 'valkey',
  version: '0.1.0',
  durability: 'fsync',
  shared: true,
  configSchema: {
    required: ['host', 'prefix'],
    properties: {
      host: { type: 'string', minLength: 1, description: 'Host of the primary server' },
      port: { type: 'integer', minimum: 1, maximum: 65535, default: 6379, description: 'Port of the server' },
      password: { type: 'string', secret: true, description: 'Password of the default user' },
      prefix: { type: 'string', minLength: 1, description: 'Prefix of the keys that only this instance uses' },
    },
  },
  open: ({ config }) => openStore(config),
});

export default engine;
