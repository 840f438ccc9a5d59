import type { JsonSchema } from '../runtime/json-schema.ts';
import { type Draft, valueIssue } from './draft.ts';
import { NODE_INSECURE_SCHEMA } from './insecure-schema.ts';
import type { ConfigIssue } from './issue.ts';
import { HOST_PORT } from './schema-builders.ts';
import { TLS_SCHEMA, type TlsValues } from './tls-schema.ts';

/** `cluster` in the config: where the other nodes reach this one. */
export interface ClusterValues {
  readonly host: string;
  readonly port: number;
  readonly advertised?: string;
  readonly maxNodes?: number;
  readonly prices?: { readonly perGbBetweenZones: number };
  readonly insecure?: boolean;
  readonly tls?: TlsValues;
}

export const CLUSTER_SCHEMA: JsonSchema = {
  type: 'object',
  additionalProperties: false,
  default: {},
  description: 'How the nodes of a cluster reach each other; a standalone node does not listen on this port',
  properties: {
    host: {
      type: 'string',
      format: 'bind-host',
      minLength: 1,
      default: '127.0.0.1',
      description: 'Address to bind for the other nodes',
    },
    port: {
      type: 'integer',
      minimum: 0,
      maximum: 65_535,
      default: 0,
      description: 'Port for the other nodes; 0 picks a free port, which they discover automatically',
    },
    advertised: {
      ...HOST_PORT,
      description: 'host:port at which the other nodes reach this one, if it differs from host and port',
    },
    prices: {
      type: 'object',
      additionalProperties: false,
      default: {},
      description: 'Prices of the network, for `robust-server cost`',
      properties: {
        perGbBetweenZones: {
          type: 'number',
          minimum: 0,
          default: 0.02,
          description:
            "Price of sending 1 GiB to another zone, for sender and receiver together; the default is AWS's (2025), in US dollars",
        },
      },
    },
    maxNodes: {
      type: 'integer',
      minimum: 1,
      description:
        'Refuse to admit a new node if the cluster would have more nodes than this. If unset, or with etcd, the node only warns, by default above 50',
    },
    insecure: NODE_INSECURE_SCHEMA,
    tls: {
      ...TLS_SCHEMA,
      required: ['certificate', 'key', 'clientAuthorities'],
      description:
        'Mutual TLS between nodes; enable it on all nodes or none. The certificate authorities must sign only node certificates. The files are reloaded when they change.',
    },
  },
};

/** Checks that the other nodes can connect to the address in a section of the configuration. */
export function addressIssues(
  draft: Draft,
  section: 'cluster' | 'meta',
  { host, advertised }: Pick<ClusterValues, 'host' | 'advertised'>,
): ConfigIssue[] {
  if ((host !== '0.0.0.0' && host !== '::') || advertised !== undefined) return [];
  const message = `${host} is a wildcard address, which other nodes cannot connect to`;
  return [valueIssue(draft, [section, 'host'], message, `Also set ${section}.advertised to host:port`)];
}
