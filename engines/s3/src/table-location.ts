import type { TableLocation } from '@robustmq/core';
import { tablesFolder } from '@robustmq/engine-objects/internal';
import type { S3Settings } from './settings.ts';
import { regionsOf } from './store/region.ts';

export function tableLocation(settings: S3Settings): TableLocation {
  const { bucket, endpoint, pathStyle = endpoint !== undefined } = settings;
  const [region] = regionsOf(settings);
  return {
    url: `s3://${bucket}/${tablesFolder(settings)}`,
    readerConfig: {
      // PyIceberg reads the first, and Iceberg's Java library the second
      's3.region': region,
      'client.region': region,
      ...(endpoint !== undefined && { 's3.endpoint': new URL(endpoint).origin }),
      's3.path-style-access': String(pathStyle),
    },
  };
}
