import { type JsonSchema, StorageError } from '@robustmq/core';
import { OBJECT_PROPERTIES, type ObjectSettings } from '@robustmq/engine-objects';
import { text } from '@robustmq/engine-objects/internal';

/** The schema below has the description and the default of each setting. */
export interface S3Settings extends ObjectSettings {
  readonly bucket: string;
  readonly endpoint?: string;
  readonly region: string;
  readonly regionFromEnvironment?: boolean;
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
  // evaluated before the defaults below are filled in, after which an omitted region looks like an explicit one
  if: { required: ['region'] },
  else: { properties: { regionFromEnvironment: { default: true } } },
  properties: {
    bucket: {
      type: 'string',
      minLength: 3,
      maxLength: 63,
      description: 'The bucket; it can be shared with others',
    },
    endpoint: {
      ...text('URL of the store, such as http://127.0.0.1:9000 for MinIO; defaults to AWS in the configured region'),
      format: 'http-url',
    },
    region: {
      type: 'string',
      format: 'region',
      minLength: 1,
      default: 'us-east-1',
      description: 'Region of the bucket',
    },
    regionFromEnvironment: {
      type: 'boolean',
      description: 'Try AWS_REGION before us-east-1; defaults to true if region is not set',
    },
    pathStyle: {
      type: 'boolean',
      description: 'Put the bucket name in the path instead of the host name; defaults to true if endpoint is set',
    },
    createBucket: {
      type: 'boolean',
      default: false,
      description: 'Create the bucket if it does not exist; a bucket that has held data is never recreated',
    },
    client: {
      type: 'string',
      enum: ['aws', 'minio'],
      default: 'aws',
      description: 'Client library: @aws-sdk/client-s3, or minio',
    },
    accessKeyId: text(
      "Requires secretAccessKey; if both are unset, credentials come from the environment, the profile, then the machine's role",
    ),
    secretAccessKey: { ...text('Secret of accessKeyId; better kept in the environment'), secret: true },
    sessionToken: { ...text('Token of temporary credentials'), secret: true },
    profile: text('Profile of the shared credentials file'),
    serverSideEncryption: {
      type: 'string',
      enum: ['none', 'AES256', 'aws:kms'],
      default: 'none',
      description: 'Server-side encryption requested for each object',
    },
    kmsKeyId: text("Key for aws:kms; defaults to the account's default key"),
    storageClass: text(
      'Storage class of sealed segments, such as STANDARD_IA or GLACIER_IR; all other objects then use STANDARD. If it is not set, all objects get the default class of the bucket',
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

/** Checks the rules that the schema cannot express. @throws STORE_MISCONFIGURED */
export function checkSettings({ endpoint, accessKeyId, secretAccessKey, sessionToken, ...rest }: S3Settings): void {
  if (!/^[A-Za-z0-9][A-Za-z0-9._-]*$/.test(rest.bucket))
    throw misconfigured(
      `bucket is ${rest.bucket}`,
      'Give only the bucket name, without s3:// or a folder; use prefix for a folder',
    );
  if (endpoint !== undefined) {
    const url = URL.parse(endpoint);
    const isPlain = url?.pathname === '/' && url.search === '' && url.hash === '' && url.username === '';
    if (!isPlain || !/^https?:$/.test(url.protocol))
      throw misconfigured(
        `endpoint is ${endpoint.replace(/\/\/[^/]*@/, '//...@')}`,
        'Give scheme, host and port only, such as http://127.0.0.1:9000',
      );
  }
  if ((accessKeyId === undefined) !== (secretAccessKey === undefined))
    throw misconfigured('only one of accessKeyId and secretAccessKey is set', 'Set both or neither');
  if (sessionToken !== undefined && accessKeyId === undefined)
    throw misconfigured('sessionToken is set without accessKeyId', 'Set accessKeyId and secretAccessKey too');
  if (rest.profile !== undefined && accessKeyId !== undefined)
    throw misconfigured('both accessKeyId and profile are set', 'Set one of them');
  if (rest.kmsKeyId !== undefined && rest.serverSideEncryption !== 'aws:kms')
    throw misconfigured(
      'kmsKeyId is set, but serverSideEncryption is not aws:kms',
      'Set serverSideEncryption to aws:kms',
    );
  if (rest.storageClass !== undefined && RESTORE_REQUIRED_CLASSES.has(rest.storageClass))
    throw misconfigured(
      `storageClass is ${rest.storageClass}, which can only be read after a restore that takes hours`,
      'Set GLACIER_IR, which has immediate access, or STANDARD_IA',
    );
}

/**
 * These classes cannot be used: they require a restore before reading, but an archived segment is read back before the
 * topic's own copy is deleted.
 */
const RESTORE_REQUIRED_CLASSES: ReadonlySet<string> = new Set(['GLACIER', 'DEEP_ARCHIVE']);

function misconfigured(message: string, hint: string): StorageError {
  return new StorageError('STORE_MISCONFIGURED', message, { hint });
}

/**
 * Short-lived objects name the standard class, because Google Cloud Storage would use the bucket's default. A bucket
 * of one of these kinds has no other class.
 */
const ONLY_CLASSES = /^(OUTPOSTS|SNOW|EXPRESS_ONEZONE|FSX_\w+)$/;

/** @returns undefined for the bucket's default class */
export function storageClassOf({ storageClass }: S3Settings, isLasting = false): string | undefined {
  return isLasting || storageClass === undefined || ONLY_CLASSES.test(storageClass) ? storageClass : 'STANDARD';
}
