import { type JsonSchema, StorageError } from '@robustmq/core';
import { OBJECT_PROPERTIES, type ObjectSettings } from '@robustmq/engine-objects';
import { duration, size, text, wholeNumber } from '@robustmq/engine-objects/internal';

const MiB = 1024 * 1024;

/** The schema below has the description and the default of each setting. */
export interface HdfsSettings extends Omit<ObjectSettings, FixedName> {
  readonly nameNodes: readonly string[];
  readonly path: string;
  readonly user?: string;
  readonly delegationToken?: string;
  readonly delegationTokenFile?: string;
  readonly authorize?: string;
  readonly caFile?: string;
  readonly certFile?: string;
  readonly keyFile?: string;
  readonly nameNodeTimeoutMs: number;
  readonly fileBytes: number;
  readonly replication?: number;
}

type FixedName = 'uploads' | 'partBytes' | 'partsAtOnce';

/**
 * A file is written sequentially, so log flushes run one at a time, and one part of a stream is written while the next
 * is buffered.
 */
const FIXED_SETTINGS: Pick<ObjectSettings, FixedName> = { uploads: 1, partBytes: 4 * MiB, partsAtOnce: 2 };

/** Adds the fixed settings that the shared object-store code needs. */
export function objectSettings(settings: HdfsSettings): HdfsSettings & ObjectSettings {
  return { ...settings, ...FIXED_SETTINGS };
}

const { uploads: _uploads, partBytes: _partBytes, partsAtOnce: _partsAtOnce, ...shared } = OBJECT_PROPERTIES;

const price = (description: string, fallback = 0): JsonSchema => ({
  type: 'number',
  minimum: 0,
  default: fallback,
  description,
});

export const SETTINGS_SCHEMA: JsonSchema = {
  type: 'object',
  additionalProperties: false,
  required: ['nameNodes'],
  properties: {
    nameNodes: {
      type: 'array',
      minItems: 1,
      maxItems: 8,
      items: { type: 'string', format: 'http-url', minLength: 1 },
      description:
        'WebHDFS addresses: all NameNodes of the cluster, such as http://nn1:9870, or a gateway with its path, such as https://knox:8443/gateway/default/webhdfs/v1',
    },
    path: {
      type: 'string',
      default: '/robust',
      pattern: '^(/[^/]+)+$',
      maxLength: 1000,
      description: 'Directory in HDFS; it is created when missing',
    },
    user: text('Sent as user.name, for clusters that do not authenticate users'),
    delegationToken: { ...text('A delegation token, in place of user'), secret: true },
    delegationTokenFile: {
      ...text(
        'A file with a delegation token on one line; read at startup, when it changes, and when the cluster rejects the token',
      ),
      format: 'input-file',
    },
    authorize: {
      ...text(
        'A module (path or package name) whose default export is called with {method, url} before each request and returns its headers, for example for SPNEGO',
      ),
      localPath: true,
      format: 'module',
    },
    caFile: text("Certificate authorities (PEM) to trust in addition to Node's defaults"),
    certFile: text('Client certificate (PEM); requires keyFile'),
    keyFile: text('Private key (PEM) for certFile'),
    nameNodeTimeoutMs: duration(
      'How long to wait for a NameNode before trying the next one, if there is one',
      5000,
      100,
    ),
    fileBytes: size('A node appends its log to one file up to this size', 128 * MiB, MiB),
    replication: {
      type: 'integer',
      minimum: 1,
      maximum: 512,
      description: "Replicas of each block; defaults to the cluster's replication factor",
    },
    ...shared,
    flushIntervalMs: duration('Time between two appends to the log of a busy node', 1000, 1),
    idleFlushMs: duration(
      'How long the first append after an idle period waits for more appends to batch with it',
      10,
      0,
    ),
    pieceBytes: size(
      'Size of the aligned pieces that files are read in; a sixteenth of it for write-ahead files',
      8 * MiB,
      64 * 1024,
    ),
    // the minimum is 2: streaming a file takes one request, and reading its source takes another
    hotRequests: wholeNumber('Maximum concurrent requests for live data', 16, 2, 512),
    coldRequests: wholeNumber('Maximum concurrent reads of sealed segments', 8, 1, 512),
    prices: {
      type: 'object',
      additionalProperties: false,
      default: {},
      description:
        'Prices of the store, in any currency, for `robust-server cost` and the metrics; the defaults are three replicas on AWS disks (st1, us-east-1, 2025) in US dollars, with free requests',
      properties: {
        per1000Puts: price(
          'Price of 1,000 writes; creating a file, an append and a part of a large file each count as one',
        ),
        per1000Gets: price('1,000 reads'),
        perGbMonth: price('Storage of 1 GiB for a month, including all replicas', 0.135),
        perGbRead: price('1 GiB read'),
      },
    },
  },
};

/** The WebHDFS path that is used when an address has none. */
const API_PATH = '/webhdfs/v1';

/** Checks the rules that the schema cannot express. @returns the WebHDFS base URLs @throws STORE_MISCONFIGURED */
export function checkSettings(settings: HdfsSettings): URL[] {
  const { nameNodes, path, prefix, certFile, keyFile } = settings;
  if ((certFile === undefined) !== (keyFile === undefined))
    throw misconfigured('only one of certFile and keyFile is set', 'Set both or neither');
  const names = (['user', 'delegationToken', 'delegationTokenFile'] as const).filter(
    (name) => settings[name] !== undefined,
  );
  if (names.length > 1)
    throw misconfigured(`${names.join(' and ')} are set`, 'Set only one of them: a token already identifies its user');
  if (!`${path}/${prefix}cluster`.split('/').slice(1).every(isValidHdfsName))
    throw misconfigured(
      `path and prefix are ${JSON.stringify(path)} and ${JSON.stringify(prefix)}`,
      'An HDFS name cannot contain a colon, be empty, or be `.` or `..`',
    );
  return nameNodes.map((address) => {
    const url = URL.parse(address);
    if (url === null || !/^https?:$/.test(url.protocol) || url.search !== '' || url.hash !== '' || url.username !== '')
      throw misconfigured(
        `nameNodes has ${JSON.stringify(withoutSecrets(address))}`,
        'Give scheme, host and the port of WebHDFS (not of RPC), such as http://nn1:9870',
      );
    url.pathname = url.pathname === '/' ? API_PATH : url.pathname.replace(/\/+$/, '');
    return url;
  });
}

/** Removes the parts of an address that may hold a password or a token. */
function withoutSecrets(address: string): string {
  return address.replace(/[?#].*$/s, '').replace(/\/\/.*@/s, '//...@');
}

function isValidHdfsName(name: string): boolean {
  return name !== '' && name !== '.' && name !== '..' && !name.includes(':');
}

function misconfigured(message: string, hint: string): StorageError {
  return new StorageError('STORE_MISCONFIGURED', message, { hint });
}
