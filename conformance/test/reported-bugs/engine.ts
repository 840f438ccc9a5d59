// The engine on the store that the environment variable REPORTED_STORE names.
import { defineKeyValueEngine } from '@robustmq/engine-key-value';
import { defineObjectEngine } from '@robustmq/engine-objects';
import { openFileObjects } from './file-objects.ts';
import type { ServiceSettings } from './http-client.ts';
import { openHttpKeyValue } from './http-key-value.ts';
import { openHttpObjects } from './http-objects.ts';
import { LogKeyValue } from './log-key-value.ts';
import { findStore } from './reports.ts';

const { base, bug } = findStore(process.env.REPORTED_STORE ?? '');
const common = { name: base, version: '1.0.0', durability: 'fsync' } as const;
const configSchema = {
  required: ['host', 'port', 'namespace'],
  properties: { host: { type: 'string' }, port: { type: 'integer' }, namespace: { type: 'string' } },
};

export default {
  'file-objects': defineObjectEngine<{ dir: string }>({
    ...common,
    configSchema: { required: ['dir'], properties: { dir: { type: 'string' } } },
    open: ({ config }) => openFileObjects(config.dir, bug),
  }),
  'log-key-value': defineKeyValueEngine({ ...common, open: ({ dir }) => new LogKeyValue(dir, bug) }),
  'http-objects': defineObjectEngine<ServiceSettings>({
    ...common,
    durability: 'object-store',
    configSchema,
    open: ({ config }) => openHttpObjects(config, bug),
  }),
  'http-key-value': defineKeyValueEngine<ServiceSettings>({
    ...common,
    shared: true,
    configSchema,
    open: ({ config }) => openHttpKeyValue(config, bug),
  }),
}[base];
