import { s3Proxy } from '../../support/servers/s3-proxy.ts';
import type { S3Server } from '../../support/servers/s3-server.ts';
import { inTime } from '../../support/wait.ts';
import type { S3Access } from './python-clients.ts';

export interface FaultProxy {
  readonly access: S3Access;
  /** Runs `fault` after the server has stored the next object that matches, and before the writer learns of it. */
  at(key: RegExp, fault: () => Promise<void>): Promise<void>;
  close(): Promise<void>;
}

export async function startFaultProxy(server: S3Server): Promise<FaultProxy> {
  let armed: { readonly key: RegExp; fire(): Promise<void> } | undefined;
  const proxy = await s3Proxy(server, {
    pause({ kind, key }, moment) {
      if (kind !== 'PUT' || moment !== 'done' || !armed?.key.test(key)) return undefined;
      const { fire } = armed;
      armed = undefined;
      return fire();
    },
  });
  return {
    access: { ...server, endpoint: proxy.endpoint },
    at(key, fault) {
      const { promise, resolve, reject } = Promise.withResolvers<void>();
      armed = { key, fire: () => fault().then(resolve, reject) };
      return inTime(`a PUT of ${key}`, promise);
    },
    close: () => proxy.close(),
  };
}
