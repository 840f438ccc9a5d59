import type { JsonSchema } from '@robustmq/core';
import { OBJECT_PROPERTIES, type ObjectSettings, type Prices, pricesSchema } from '@robustmq/engine-objects';
import { text } from '@robustmq/engine-objects/internal';

/** The schema below has the description and the default of each setting. */
export interface AzureSettings extends ObjectSettings {
  readonly container: string;
  readonly account?: string;
  readonly endpoint?: string;
  readonly accountKey?: string;
  readonly sasToken?: string;
  readonly connectionString?: string;
  readonly managedIdentity?: string;
  readonly createContainer: boolean;
  readonly accessTier?: string;
}

export const HOT_PRICES: Prices = { per1000Puts: 0.005, per1000Gets: 0.0004, perGbMonth: 0.0184, perGbRead: 0 };

export const SETTINGS_SCHEMA: JsonSchema = {
  type: 'object',
  additionalProperties: false,
  required: ['container'],
  properties: {
    container: {
      type: 'string',
      minLength: 3,
      maxLength: 63,
      description: 'The container; it can be shared with others',
    },
    account: text('Name of the storage account'),
    endpoint: {
      ...text('URL of the Blob service; defaults to https://ACCOUNT.blob.core.windows.net'),
      format: 'http-url',
    },
    accountKey: { ...text('Access key of the account'), secret: true },
    sasToken: { ...text('Shared access signature that allows read, write, delete and list'), secret: true },
    connectionString: {
      ...text('Connection string with an access key or a shared access signature; replaces account and endpoint'),
      secret: true,
    },
    managedIdentity: text(
      "Authenticate as the machine's managed identity: system, or the client ID of a user-assigned identity",
    ),
    createContainer: {
      type: 'boolean',
      default: false,
      description: 'Create the container if it does not exist; a container that has held data is never recreated',
    },
    accessTier: text(
      "Access tier of sealed segments: Hot, Cool or Cold; all other blobs are then Hot. If unset, all blobs use the account's default tier",
    ),
    ...OBJECT_PROPERTIES,
    prices: pricesSchema('the Hot tier with locally redundant storage in East US 2 in 2025', HOT_PRICES),
  },
};
