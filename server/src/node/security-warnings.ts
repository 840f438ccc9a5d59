/**
 * Settings that work but leave the node exposed. `check`, the log, `/readyz` and the dashboard show the same warnings.
 */
import type { Listener } from '@robustmq/core';
import type { Config } from '@robustmq/core/config';
import { type ClientPort, clientPorts, isLoopback } from '@robustmq/core/internal';
import type { Problem } from './readiness.ts';

/** The ports that a running node has actually opened, which the configuration alone does not tell. */
export interface OpenPorts {
  /** All open listeners. A standalone node does not open its `cluster` and `meta` ports. */
  readonly listeners: readonly Listener[];
  /**
   * Listeners of plug-in brokers, by broker name. They cannot be read from the settings, since a plug-in may name its
   * ports in any way.
   */
  readonly ofPlugIns: ReadonlyMap<string, readonly Listener[]>;
}

const ANONYMOUS_PERMISSIONS: Partial<Record<Config['access']['anonymous'], string>> = {
  admin: 'read, write and delete everything',
  write: 'read and write all topics',
  read: 'read all topics',
};

export function securityWarnings(config: Config, open?: OpenPorts): Problem[] {
  const ports = [...clientPorts(config), ...plugInPorts(config, open)];
  return [
    ...anonymousAccess(config, ports),
    ...unrestrictedOrigins(ports),
    ...plaintextNodePorts(config, open),
    ...unrestrictedTokens(config),
  ];
}

function plugInPorts({ brokers }: Config, open: OpenPorts | undefined): ClientPort[] {
  return brokers.flatMap(({ name, config }) =>
    (open?.ofPlugIns.get(name) ?? []).map(({ host, knowsClients = false }) => ({
      section: `brokers.${name}`,
      host,
      knowsClients,
      insecure: config.insecure === true,
      webSocket: false,
    })),
  );
}

function anonymousAccess({ access }: Config, ports: readonly ClientPort[]): Problem[] {
  const may = ANONYMOUS_PERMISSIONS[access.anonymous];
  if (may === undefined) return [];
  // a browser lets any page open a WebSocket, also to loopback
  const exposed = ports.filter(
    ({ host, allowsAnyPage, insecure, knowsClients }) =>
      (!isLoopback(host) || allowsAnyPage) && !insecure && !knowsClients,
  );
  return [...new Map(exposed.map((port) => [port.section, port])).values()].map(({ section, host }) => {
    const who = isLoopback(host) ? 'any web page in a browser on this machine' : `anyone who reaches ${host}`;
    return {
      code: 'ANONYMOUS_ACCESS',
      where: section,
      detail: `${who} may ${may} without authentication. Set access.anonymous to refused and add users, ${isLoopback(host) ? `set ${section}.allowedOrigins, ` : ''}or set ${section}.insecure to accept this`,
    };
  });
}

function unrestrictedOrigins(ports: readonly ClientPort[]): Problem[] {
  return ports
    .filter(({ allowsAnyPage, knowsClients, insecure }) => allowsAnyPage && knowsClients && !insecure)
    .map(({ section }) => ({
      code: 'ORIGINS_UNRESTRICTED',
      where: section,
      detail: `any web page may connect with its visitor's client certificate. Set ${section}.allowedOrigins`,
    }));
}

function plaintextNodePorts(config: Config, open: OpenPorts | undefined): Problem[] {
  if (config.cluster.tls !== undefined) return [];
  const sections = config.meta.use === 'etcd' ? (['cluster'] as const) : (['cluster', 'meta'] as const);
  return sections
    .filter((section) => open?.listeners.some(({ protocol }) => protocol === section) ?? true)
    .filter((section) => !isLoopback(config[section].host) && config[section].insecure !== true)
    .map((section) => ({
      code: 'CLUSTER_PLAINTEXT',
      where: section,
      detail: `nodes connect to ${config[section].host} without TLS, so anyone on the network path can read ${section === 'meta' ? "password hashes and the cluster's secret" : 'all records'}. Set cluster.tls, or ${section}.insecure on a private network`,
    }));
}

function unrestrictedTokens({ access: { tokens } }: Config): Problem[] {
  if (tokens === undefined) return [];
  const missing = (['issuer', 'audience'] as const).filter((claim) => !tokens[claim]);
  if (missing.length === 0) return [];
  return [
    {
      code: 'TOKENS_UNRESTRICTED',
      where: 'access.tokens',
      detail: `tokens that these keys have signed for another application or tenant are accepted. Set ${missing.map((claim) => `access.tokens.${claim}`).join(' and ')}`,
    },
  ];
}
