import { type JsonSchema, StorageError } from '@robustmq/core';
import { OBJECT_PROPERTIES, type ObjectSettings, text } from '@robustmq/engine-objects';

/** What each is for, and its default, stands in the schema below. */
export interface S3Settings extends ObjectSettings {
  readonly bucket: string;
  readonly endpoint?: string;
  readonly region: string;
  readonly pathStyle?: boolean;
  readonly createBucket: boolean;
  readonly client: 'aws' | 'minio';
  readonly accessKeyId?: string;
  readonly secretAccessKey?: string;
  readonly sessionToken?: string;
  readonly profile?: string;
  readonly serverSideEncryption: 'none' | 'AES256' | 'aws:kms';
  readonly kmsKeyId?: string;
  readonly storageClass?: string;
  readonly tags: Readonly<Record<string, string>>;
}

export const SETTINGS_SCHEMA: JsonSchema = {
  type: 'object',
  additionalProperties: false,
  required: ['bucket'],
  properties: {
    bucket: {
      type: 'string',
      minLength: 3,
      maxLength: 63,
      description: 'The bucket; it can be shared with others',
    },
    endpoint: {
      ...text('URL of the store, such as http://127.0.0.1:9000 for MinIO; without one: AWS, by region'),
      format: 'http-url',
    },
    region: {
      type: 'string',
      format: 'region',
      minLength: 1,
      default: 'us-east-1',
      description: 'Region of the bucket',
    },
    pathStyle: {
      type: 'boolean',
      description: 'The bucket stands in the path, not in the host name; true by default with an endpoint',
    },
    createBucket: {
      type: 'boolean',
      default: false,
      description: 'Create the bucket if there is none; one that has held data is never created anew',
    },
    client: {
      type: 'string',
      enum: ['aws', 'minio'],
      default: 'aws',
      description: 'Client library: @aws-sdk/client-s3, or minio',
    },
    accessKeyId: text('With secretAccessKey; without them: environment, profile, then the role of the machine'),
    secretAccessKey: { ...text('Secret of accessKeyId; better kept in the environment'), secret: true },
    sessionToken: { ...text('Token of temporary credentials'), secret: true },
    profile: text('Profile of the shared credentials file'),
    serverSideEncryption: {
      type: 'string',
      enum: ['none', 'AES256', 'aws:kms'],
      default: 'none',
      description: 'Encryption that the store is asked for, object by object',
    },
    kmsKeyId: text('Key for aws:kms; without one the default key of the account'),
    storageClass: text(
      'Storage class of sealed segments, such as STANDARD_IA or GLACIER_IR; all else is in the standard class',
    ),
    tags: {
      type: 'object',
      default: {},
      maxProperties: 10,
      additionalProperties: { type: 'string', maxLength: 256 },
      description: 'Tags of new objects',
    },
    ...OBJECT_PROPERTIES,
  },
};

/** What the schema can't say. @throws STORE_MISCONFIGURED */
export function checkSettings({ endpoint, accessKeyId, secretAccessKey, sessionToken, ...rest }: S3Settings): void {
  if (!/^[A-Za-z0-9][A-Za-z0-9._-]*$/.test(rest.bucket))
    throw wrong(`bucket is ${rest.bucket}`, 'Give its name alone, without s3:// or a folder: for that there is prefix');
  if (endpoint !== undefined) {
    const url = URL.parse(endpoint);
    const isPlain = url?.pathname === '/' && url.search === '' && url.hash === '' && url.username === '';
    if (!isPlain || !/^https?:$/.test(url.protocol))
      throw wrong(
        `endpoint is ${endpoint.replace(/\/\/[^/]*@/, '//...@')}`,
        'Give scheme, host and port only, such as http://127.0.0.1:9000',
      );
  }
  if ((accessKeyId === undefined) !== (secretAccessKey === undefined))
    throw wrong('of accessKeyId and secretAccessKey one is set', 'Set both, or none');
  if (sessionToken !== undefined && accessKeyId === undefined)
    throw wrong('sessionToken is set without accessKeyId', 'Set accessKeyId and secretAccessKey too');
  if (rest.profile !== undefined && accessKeyId !== undefined)
    throw wrong('both accessKeyId and profile are set', 'Set one of them');
  if (rest.kmsKeyId !== undefined && rest.serverSideEncryption !== 'aws:kms')
    throw wrong('kmsKeyId is set and nothing is encrypted with it', 'Set serverSideEncryption to aws:kms');
  if (rest.storageClass !== undefined && FROZEN.has(rest.storageClass))
    throw wrong(
      `storageClass is ${rest.storageClass}, from which nothing can be read before it has been restored for hours`,
      'Set GLACIER_IR, which is read at once, or STANDARD_IA',
    );
}

/** Nothing is read from there before it was restored, and what is archived is read back before the topic's own copy goes. */
const FROZEN: ReadonlySet<string> = new Set(['GLACIER', 'DEEP_ARCHIVE']);

function wrong(message: string, hint: string): StorageError {
  return new StorageError('STORE_MISCONFIGURED', message, { hint });
}
