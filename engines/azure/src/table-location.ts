import type { TableLocation } from '@robustmq/core';
import { tablesFolder } from '@robustmq/engine-objects/internal';
import { accountOf } from './account.ts';
import type { AzureSettings } from './settings.ts';

export function tableLocation(settings: AzureSettings): TableLocation {
  const { hostname } = new URL(accountOf(settings).endpoint);
  const [, account, cloud] = /^([a-z0-9]+)\.(?:privatelink\.)?blob\.(.+)$/.exec(hostname) ?? [];
  const [container, folder] = [settings.container, tablesFolder(settings)];
  // the URL cannot name an emulator or a gateway, so readers take it from their own connection string
  if (account === undefined) return { url: `abfs://${container}/${folder}`, readerConfig: {} };
  // also for a flat account, whose readers derive the Blob endpoint from it: docs/decisions/090-tables.md
  return {
    url: `abfss://${container}@${account}.dfs.${cloud}/${folder}`,
    readerConfig: { 'adls.account-name': account },
  };
}
