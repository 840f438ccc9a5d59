import type { EngineDefinition } from '@robustmq/core/engine';
import { defineKeyValueEngine } from '@robustmq/engine-key-value';
import { openStore, type Settings } from './store.ts';

const engine: EngineDefinition<Settings> = defineKeyValueEngine<Settings>({
  name: 'postgres',
  version: '0.1.0',
  durability: 'fsync',
  shared: true,
  configSchema: {
    required: ['host', 'user', 'table'],
    properties: {
      host: { type: 'string', minLength: 1, description: 'Host of the primary server' },
      port: { type: 'integer', minimum: 1, maximum: 65535, default: 5432, description: 'Port of the server' },
      user: { type: 'string', minLength: 1, description: 'Role to log in as' },
      password: { type: 'string', secret: true, description: 'Password of the role' },
      database: { type: 'string', description: 'Database; by default the name of the role' },
      ssl: { type: 'boolean', default: false, description: 'Whether to use TLS and verify the certificate' },
      authorities: { type: 'string', minLength: 1, description: 'PEM file of the authorities to trust; implies ssl' },
      // PostgreSQL truncates names after 63 bytes, which could make two instances share a table.
      table: { type: 'string', pattern: '^[ -~]{1,63}$', description: 'Table that only this instance uses' },
    },
  },
  open: ({ config }) => openStore(config),
});

export default engine;
