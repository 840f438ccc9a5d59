import { once } from 'node:events';
import { Agent, createServer, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { type FileHandle, type FileSystem, nodeFileSystem } from '@robustmq/core';

/**
 * A service that modifies files, for an engine with remote storage.
 * @param fences whether to reject a session's requests after seeing a later session on the same directory
 * @param before delays a request
 */
export async function fileServer(
  fences = true,
  before?: (call: Call) => Promise<void>,
): Promise<{ readonly port: number; close(): Promise<void> }> {
  const newest = new Map<string, number>();
  let last = Promise.resolve();
  const server = createServer(async (incoming, reply) => {
    try {
      const pieces: Buffer[] = [];
      for await (const piece of incoming) pieces.push(piece);
      const call: Call = JSON.parse(Buffer.concat(pieces).toString());
      // run requests one at a time, so that none is in progress when a later session begins
      const done = last.then(async () => {
        const { dir, session } = call;
        if (fences && session < (newest.get(dir) ?? 0))
          throw Object.assign(new Error('a later session has begun'), { code: 'ESTALE' });
        newest.set(dir, session);
        await before?.(call);
        await execute(call);
      });
      last = done.catch(() => {});
      await done;
      reply.end('{}');
    } catch (error) {
      const { code, message } = error as { code?: string; message: string };
      reply.end(JSON.stringify({ code, message }));
    }
  });
  // the client does not retry a request that crosses the closing of an idle connection
  server.keepAliveTimeout = 0;
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  return {
    port: (server.address() as AddressInfo).port,
    close: () =>
      new Promise((resolve) => {
        server.close(() => resolve());
        server.closeAllConnections();
      }),
  };
}

async function execute({ name, path, to, flags, bytes, position }: Call): Promise<void> {
  if (name === 'rename') await nodeFileSystem.rename(path, to ?? '');
  else if (name === 'unlink' || name === 'mkdir') await nodeFileSystem[name](path);
  // no power cuts are simulated here, so skip the slow syncs
  else if (name !== 'syncDirectory' && name !== 'datasync') {
    const file = await nodeFileSystem.open(path, flags ?? 'r+');
    try {
      if (name === 'write') await file.write(Buffer.from(bytes ?? '', 'base64'), position ?? 0);
      if (name === 'truncate') await file.truncate(position ?? 0);
    } finally {
      await file.close();
    }
  }
}

interface Call {
  readonly dir: string;
  readonly session: number;
  readonly name: keyof FileSystem | keyof FileHandle;
  readonly path: string;
  readonly to?: string;
  readonly flags?: 'r' | 'r+' | 'w+' | 'wx+';
  readonly bytes?: string;
  readonly position?: number;
}

export interface RemoteFilesOptions {
  readonly host: string;
  readonly port: number;
  /** The directory that contains all paths. */
  readonly dir: string;
  /** A request that takes longer is abandoned, and a new session starts. */
  readonly timeoutMs?: number;
  readonly agent?: Agent;
}

/** Opens and modifies files through requests to the service. Reads of an open file are local. */
export function remoteFiles({
  host,
  port,
  dir,
  timeoutMs = 0,
  agent = new Agent({ keepAlive: true }),
}: RemoteFilesOptions): FileSystem {
  let session = nextSession();
  const call = (body: Omit<Call, 'dir' | 'session'>): Promise<void> =>
    new Promise((resolve, reject) => {
      const sent = request({ host, port, method: 'POST', agent, timeout: timeoutMs }, (reply) => {
        let text = '';
        reply.on('data', (piece) => {
          text += piece;
        });
        reply.on('error', reject);
        reply.on('end', () => {
          if (reply.statusCode !== 200)
            return reject(Object.assign(new Error(`status ${reply.statusCode}`), { code: 'EIO' }));
          const failure: { code?: string; message?: string } = JSON.parse(text);
          if (failure.message === undefined) resolve();
          else reject(Object.assign(new Error(failure.message), { code: failure.code }));
        });
      });
      sent.on('timeout', () => {
        session = nextSession();
        sent.destroy(Object.assign(new Error('the request timed out'), { code: 'ETIMEDOUT' }));
      });
      sent.on('error', reject);
      sent.end(JSON.stringify({ ...body, dir, session }));
    });
  return {
    ...nodeFileSystem,
    open: async (path, flags) => {
      await call({ name: 'open', path, flags });
      const localFile = await nodeFileSystem.open(path, 'r');
      return {
        read: (into, offset, length, position) => localFile.read(into, offset, length, position),
        size: () => localFile.size(),
        close: () => localFile.close(),
        write: (bytes, position) =>
          call({ name: 'write', path, bytes: Buffer.from(bytes).toString('base64'), position }),
        datasync: () => call({ name: 'datasync', path }),
        truncate: (position) => call({ name: 'truncate', path, position }),
      };
    },
    rename: (path, to) => call({ name: 'rename', path, to }),
    unlink: (path) => call({ name: 'unlink', path }),
    mkdir: (path) => call({ name: 'mkdir', path }),
    syncDirectory: (path) => call({ name: 'syncDirectory', path }),
  };
}

let latest = 0;

/** Returns a session number higher than all earlier ones, including those of other processes. */
function nextSession(): number {
  latest = Math.max(latest + 1, Date.now() * 1000);
  return latest;
}
