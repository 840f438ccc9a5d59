import { existsSync, readFileSync } from 'node:fs';
import { isAbsolute, resolve } from 'node:path';
import tls, { createSecureContext } from 'node:tls';
import { pathToFileURL } from 'node:url';
import { type Clock, type Logger, StorageError } from '@robustmq/core';
import { errorMessage } from '@robustmq/core/internal/runtime';
import type { Hints, ObjectBackend } from '@robustmq/engine-objects';
import { checkSettings, type HdfsSettings } from './settings.ts';
import { HdfsStore } from './store.ts';
import { WebHdfs } from './webhdfs/client.ts';
import type { Tls } from './webhdfs/exchange.ts';
import type { Authorize } from './webhdfs/options.ts';
import { type DelegationToken, fixedToken, TokenFile } from './webhdfs/token.ts';

/** Checks for configuration errors that would keep a node from starting. @throws STORE_MISCONFIGURED */
export function checkConfig(settings: HdfsSettings): void {
  checkSettings(settings);
  tlsOf(settings);
  if (settings.authorize !== undefined) importSpecifierOf(settings.authorize);
}

/** Creates the backend without sending a request. @throws STORE_MISCONFIGURED */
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
    // Creating a file is atomic, because it ends with a rename that one NameNode performs under one lock.
    creates: 'atomic',
    fileBytes,
    place: { noun: 'directory', settings: 'nameNodes, path and prefix' },
    hints: HINTS,
  };
}

export const HINTS: Hints = {
  'not-found': 'The file was deleted externally: restore it from the trash, a snapshot or a copy',
  truncated: 'The file was modified externally: restore it from a snapshot or a copy',
  unreachable:
    'Check nameNodes and the network; the DataNode host names that the NameNode returns must be resolvable and reachable from this node',
  timeout: 'HDFS is slow or down: check its NameNodes and DataNodes, or raise nameNodeTimeoutMs and requestTimeoutMs',
  gone: 'The directory of this cluster was renamed or deleted: restore it under its original name from the trash or a snapshot',
  'not-active': 'List all NameNodes of the cluster in nameNodes, and make sure that one of them is active',
  'read-only':
    'The NameNode is in safe mode: after a start it leaves safe mode automatically; otherwise run `hdfs dfsadmin -safemode leave`',
  unclosed:
    "The file's DataNodes were killed during a write: HDFS serves none of the file until it has closed it, one to three minutes after they are back. The engine requests this and retries automatically",
  server: "Check the NameNode's and the DataNodes' logs, and that the DataNodes are running and have free space",
  full: 'Free space on the DataNodes, or raise the quota of the directory',
  denied:
    'Give this user read and write access to the directory in the path setting (hdfs dfs -mkdir -p and hdfs dfs -chown), or use another user; in an encryption zone the KMS must also allow access to the key',
  credentials:
    'Set user, delegationToken or delegationTokenFile, authorize or caFile as the cluster requires; a token file holds the urlString that GETDELEGATIONTOKEN returns, and is reloaded automatically',
  expired:
    'Get a new delegation token and write it to delegationTokenFile, which is reloaded automatically; delegationToken is only read at startup',
  refused: 'Check nameNodes and path: the server at that address does not accept WebHDFS requests',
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
      const { code } = cause as NodeJS.ErrnoException; // the type of error that node:fs throws
      throw new StorageError('STORE_MISCONFIGURED', `${file} cannot be read: ${code}`, { cause });
    }
  };
  if (caFile === undefined && certFile === undefined && keyFile === undefined) return {};
  const options = {
    ...(caFile === undefined ? {} : { ca: withDefaultCertificates(read(caFile)) }),
    ...(certFile === undefined ? {} : { cert: read(certFile) }),
    ...(keyFile === undefined ? {} : { key: read(keyFile) }),
  };
  try {
    return { secureContext: createSecureContext(options) };
  } catch (cause) {
    const why = errorMessage(cause);
    throw new StorageError('STORE_MISCONFIGURED', `caFile, certFile and keyFile cannot be used: ${why}`, {
      hint: 'Each must be a PEM file: certificates, or one key without a passphrase that matches certFile',
      cause,
    });
  }
}

/** Adds `own` to Node's default CA certificates, which the `ca` option would otherwise replace. */
export function withDefaultCertificates(own: string): string[] {
  return [...tls.getCACertificates(), own];
}

async function authorizeOf(module: string | undefined): Promise<Authorize | undefined> {
  if (module === undefined) return undefined;
  const address = importSpecifierOf(module);
  let loaded: { readonly default?: unknown };
  try {
    loaded = (await import(address)) as { readonly default?: unknown };
  } catch (cause) {
    throw new StorageError('STORE_MISCONFIGURED', `authorize: ${module} cannot be loaded`, { cause });
  }
  if (typeof loaded.default !== 'function')
    throw new StorageError('STORE_MISCONFIGURED', `authorize: the default export of ${module} is not a function`, {
      hint: 'The function is called with {method, url} before each request and returns headers',
    });
  return loaded.default as Authorize; // the return type cannot be checked here
}

/** Returns the specifier to import. A package name is left for `import` to resolve. @throws STORE_MISCONFIGURED */
function importSpecifierOf(module: string): string {
  if (!isAbsolute(module) && !/^\.{1,2}\//.test(module)) return module;
  const path = resolve(module);
  if (!existsSync(path)) throw new StorageError('STORE_MISCONFIGURED', `authorize: there is no file ${path}`);
  return pathToFileURL(path).href;
}
