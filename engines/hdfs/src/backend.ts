import { existsSync, readFileSync } from 'node:fs';
import { isAbsolute, resolve } from 'node:path';
import tls, { createSecureContext } from 'node:tls';
import { pathToFileURL } from 'node:url';
import { type Clock, type Logger, StorageError } from '@robustmq/core';
import type { Hints, ObjectBackend } from '@robustmq/engine-objects';
import { checkSettings, type HdfsSettings } from './settings.ts';
import { HdfsStore } from './store.ts';
import { type Authorize, WebHdfs } from './webhdfs/client.ts';
import type { Tls } from './webhdfs/exchange.ts';
import { type DelegationToken, fixedToken, TokenFile } from './webhdfs/token.ts';

/** Whatever would keep a node from starting. @throws STORE_MISCONFIGURED */
export function checkConfig(settings: HdfsSettings): void {
  checkSettings(settings);
  tlsOf(settings);
  if (settings.authorize !== undefined) moduleOf(settings.authorize);
}

/** Nothing is sent yet. @throws STORE_MISCONFIGURED */
export async function backendOf(
  settings: HdfsSettings,
  clock: Clock,
  logger?: Pick<Logger, 'warn'>,
): Promise<ObjectBackend> {
  const client = new WebHdfs({
    nameNodes: checkSettings(settings),
    path: settings.path,
    user: settings.user,
    token: await tokenOf(settings, clock),
    authorize: await authorizeOf(settings.authorize),
    tls: tlsOf(settings),
    nameNodeTimeoutMs: settings.nameNodeTimeoutMs,
    requestTimeoutMs: settings.requestTimeoutMs,
    clock,
  });
  const { path, prefix, replication, fileBytes } = settings;
  const store = new HdfsStore({ client, path, prefix, replication, logger });
  return {
    store,
    warning: () => store.warning(),
    // a rename is carried out by one NameNode, under one lock
    creates: 'atomic',
    fileBytes,
    place: { noun: 'directory', settings: 'nameNodes, path and prefix' },
    hints: HINTS,
  };
}

export const HINTS: Hints = {
  'not-found': 'The file was deleted from outside: restore it from the trash, a snapshot or a copy',
  truncated: 'The file was changed from outside: restore it from a snapshot or a copy',
  unreachable:
    'Check nameNodes and the network; DataNodes are reached by the names that the NameNode gives, which have to be known and open here',
  timeout: 'HDFS is slow or gone: check its NameNodes and DataNodes, or raise nameNodeTimeoutMs and requestTimeoutMs',
  gone: 'The directory of this cluster was renamed or deleted: bring it back, by its name, out of the trash or a snapshot',
  'not-active': 'Name all NameNodes of the cluster in nameNodes, and see that one of them is active',
  'read-only':
    'The NameNode is in safe mode: it ends by itself after a start, else with `hdfs dfsadmin -safemode leave`',
  unclosed:
    'Its DataNodes were killed while it was written: HDFS gives none of it away until it has closed the file, one to three minutes after they are back. It is asked to, and tried again, by itself',
  server: "Look into the NameNode's and the DataNodes' own logs, and whether DataNodes run and have room",
  full: 'Free space on the DataNodes, or raise the quota of the directory',
  denied:
    'Let this user read and write the directory of the setting path: hdfs dfs -mkdir -p and hdfs dfs -chown, or another user; in an encryption zone the KMS has to allow the key, too',
  credentials:
    'Set user, delegationToken or delegationTokenFile, authorize or caFile to what the cluster asks for: the file of a token holds what GETDELEGATIONTOKEN gives (urlString), and is read again by itself',
  expired:
    'Get a new delegation token, and write it into the file of delegationTokenFile, which is read again by itself; delegationToken is read at a start',
  refused: 'Check nameNodes and path: what answers there does not take requests of WebHDFS',
};

async function tokenOf(
  { delegationToken, delegationTokenFile }: HdfsSettings,
  clock: Clock,
): Promise<DelegationToken | undefined> {
  if (delegationTokenFile !== undefined) return await TokenFile.open(delegationTokenFile, clock);
  return delegationToken === undefined ? undefined : fixedToken(delegationToken);
}

export function tlsOf({ caFile, certFile, keyFile }: HdfsSettings): Tls {
  const read = (file: string): string => {
    try {
      return readFileSync(file, 'utf8');
    } catch (cause) {
      const { code } = cause as NodeJS.ErrnoException; // as node:fs throws it
      throw new StorageError('STORE_MISCONFIGURED', `${file} cannot be read: ${code}`, { cause });
    }
  };
  if (caFile === undefined && certFile === undefined && keyFile === undefined) return {};
  const options = {
    ...(caFile === undefined ? {} : { ca: trustedBeside(read(caFile)) }),
    ...(certFile === undefined ? {} : { cert: read(certFile) }),
    ...(keyFile === undefined ? {} : { key: read(keyFile) }),
  };
  try {
    return { secureContext: createSecureContext(options) };
  } catch (cause) {
    const why = cause instanceof Error ? cause.message : String(cause);
    throw new StorageError('STORE_MISCONFIGURED', `caFile, certFile and keyFile cannot be used: ${why}`, {
      hint: 'Each is a text file (PEM): certificates, or one key without a passphrase that belongs to certFile',
      cause,
    });
  }
}

/** What is given takes the place of what Node knows. */
export function trustedBeside(own: string): string[] {
  return [...tls.getCACertificates(), own];
}

async function authorizeOf(module: string | undefined): Promise<Authorize | undefined> {
  if (module === undefined) return undefined;
  const address = moduleOf(module);
  let loaded: { readonly default?: unknown };
  try {
    loaded = (await import(address)) as { readonly default?: unknown };
  } catch (cause) {
    throw new StorageError('STORE_MISCONFIGURED', `authorize: ${module} cannot be loaded`, { cause });
  }
  if (typeof loaded.default !== 'function')
    throw new StorageError('STORE_MISCONFIGURED', `authorize: ${module} has no function as its default export`, {
      hint: 'It is called with {method, url} before each request, and gives headers',
    });
  return loaded.default as Authorize; // what it gives is the author's word
}

/** What to import. A package is looked for by that. @throws STORE_MISCONFIGURED */
function moduleOf(module: string): string {
  if (!isAbsolute(module) && !/^\.{1,2}\//.test(module)) return module;
  const path = resolve(module);
  if (!existsSync(path)) throw new StorageError('STORE_MISCONFIGURED', `authorize: there is no file ${path}`);
  return pathToFileURL(path).href;
}
