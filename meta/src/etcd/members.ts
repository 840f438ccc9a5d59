import { readFileSync } from 'node:fs';
import { isIP } from 'node:net';
import { checkServerIdentity } from 'node:tls';
import { type ChannelCredentials, Client, credentials, type VerifyOptions } from '@grpc/grpc-js';
import { describeError, RobustError } from '@robustmq/core';
import type { EtcdAccess } from './access.ts';

const SETTINGS = {
  // gRPC would otherwise use the environment's `http_proxy`, even for localhost
  'grpc.enable_http_proxy': 0,
  // with gRPC's default, a member that restarts at another address would be missed for 30 s
  'grpc.dns_min_time_between_resolutions_ms': 1000,
  'grpc.initial_reconnect_backoff_ms': 100,
  'grpc.max_reconnect_backoff_ms': 1000,
  // detect silently dropped connections; etcd allows one ping per 5 s
  'grpc.keepalive_time_ms': 10_000,
  'grpc.keepalive_timeout_ms': 5000,
  // no size limit, because a page holds up to a thousand rows
  'grpc.max_receive_message_length': -1,
  'grpc.max_send_message_length': -1,
} as const;

/** CA certificates, key and certificate. */
type Pems = readonly (Buffer | null)[];

/** A gRPC client for each endpoint. */
export class EtcdMembers {
  clients: readonly Client[];
  readonly #access: EtcdAccess;
  #pems: Pems;

  /** @throws TLS_INVALID */
  constructor(access: EtcdAccess) {
    this.#access = access;
    try {
      this.#pems = pemsOf(access);
      this.clients = access.endpoints.map((endpoint) => clientOf(endpoint, this.#pems));
    } catch (cause) {
      throw new RobustError('TLS_INVALID', `meta.tls cannot be used: ${describeError(cause)}`, {
        hint: 'Name PEM files that this user may read; certificate and key belong together',
        cause,
      });
    }
  }

  /** Reconnects if the TLS files have changed. */
  renew(): void {
    try {
      const pems = pemsOf(this.#access);
      if (pems.join() === this.#pems.join()) return;
      const clients = this.#access.endpoints.map((endpoint) => clientOf(endpoint, pems));
      this.close();
      this.clients = clients;
      this.#pems = pems;
    } catch {
      // one of the files may not be written yet, so keep using the old ones
    }
  }

  close(): void {
    for (const client of this.clients) client.close();
  }
}

/** `host:port`. Parsed under a scheme without a default port: a URL drops 80 after http and 443 after https. */
export function addressOf(endpoint: string): string {
  const { hostname, port } = new URL(endpoint.replace(/^https?:/i, 'etcd:'));
  return `${hostname}:${port || 2379}`;
}

function pemsOf({ endpoints, tls = {} }: EtcdAccess): Pems {
  if (!endpoints.some((endpoint) => new URL(endpoint).protocol === 'https:')) return [];
  return [tls.authorities, tls.key, tls.certificate].map((path) => (path === undefined ? null : readFileSync(path)));
}

function clientOf(endpoint: string, [authorities, key, certificate]: Pems): Client {
  const { protocol, hostname } = new URL(endpoint);
  const address = addressOf(endpoint);
  if (protocol !== 'https:') return new Client(address, credentials.createInsecure(), SETTINGS);
  const secured = (verify?: VerifyOptions): ChannelCredentials =>
    credentials.createSsl(authorities, key, certificate, verify);
  const host = hostname.replace(/^\[|\]$/g, '');
  if (isIP(host) === 0) return new Client(address, secured(), SETTINGS);
  // gRPC always sends a server name, and TLS does not allow an IP address there (Node's DEP0123). The certificate is
  // still checked against the address
  return new Client(address, secured({ checkServerIdentity: (_name, shown) => checkServerIdentity(host, shown) }), {
    ...SETTINGS,
    'grpc.ssl_target_name_override': 'etcd.invalid',
  });
}
