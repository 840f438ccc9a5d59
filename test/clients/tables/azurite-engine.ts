/** The azure engine, with table addresses in the form that a real account has. Their host is still loopback. */
import type { EngineDefinition } from '@robustmq/core';
import azure, { type AzureSettings } from '@robustmq/engine-azure';
import { tableLocation } from '../../../engines/azure/src/table-location.ts';

const engine: EngineDefinition<AzureSettings> = {
  ...azure,
  name: 'azurite',
  tableLocation: (settings) => tableLocation({ ...settings, endpoint: `https://${settings.account}.blob.localhost` }),
};

export default engine;
