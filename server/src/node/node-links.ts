import { createHmac } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { addressOf, loadTlsFiles, needsCertificate } from '@robustmq/broker-common/internal/net';
import type { Clock, ClusterNode, Listener, Logger, Meta, Metrics, Random, Storage } from '@robustmq/core';
import type { Peer, Peers } from '@robustmq/core/internal/cluster';
import type { Config } from '@robustmq/core/internal/config';
import { FollowedRows, rowCodec } from '@robustmq/core/internal/meta';
import { RefusedPeers } from '@robustmq/meta/internal';
import { type Address, NodeLinks, type NodeLinksOptions, RemotePeer, serveStorage } from '@robustmq/proto';

const SETTING = 'cluster.port';
const EARLY_ADDRESSES = {
  prefix: 'cluster/starting/',
  codec: rowCodec<Address>('A', 1, ({ host, port }) => ({ host: String(host), port: Number(port) })),
};

export interface ClusterLinks {
  readonly listener: Listener;
  /** For brokers. */
  readonly nodes: NodeLinks;
  /** For the storage layer. */
  readonly peers: Peers;
  readonly refused: RefusedPeers;
  /** Until the storage is open, only nodes inside this call can reach each other. */
  beforeStorage(meta: Meta, run: () => Promise<void>): Promise<void>;
  /** Serves this node's shards to the other nodes, and uses the storage's node list to find their addresses. */
  serve(storage: Storage): void;
  close(): Promise<void>;
}

export interface OpenLinksOptions {
  readonly node: { readonly id: number; readonly clusterId: string };
  /** The secret shared by all nodes of the cluster. */
  readonly secret: string;
  /** The node's copy of the token; absent with etcd. */
  readonly tokenFile?: string | undefined;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly metrics: Metrics;
  /** False while the node starts or stops. */
  readonly isRunning: () => boolean;
}

/** Opens the inbound and outbound links to the other nodes. @throws PORT_IN_USE, BIND_FAILED, TLS_INVALID */
export async function openLinks(
  { cluster, node: self }: Pick<Config, 'cluster' | 'node'>,
  world: OpenLinksOptions,
): Promise<ClusterLinks> {
  const { host, port, advertised, tls } = cluster;
  const { node, secret, tokenFile, clock, random, logger, metrics, isRunning } = world;
  let storage: Storage | undefined;
  let early: FollowedRows<Address> | undefined;
  const find = (other: number): ClusterNode | undefined => storage?.placement.nodes().find(({ id }) => id === other);
  const peerCheck = tokenFile === undefined ? undefined : await incarnationCheck(node.id, secret, tokenFile);
  const refused = new RefusedPeers(clock);
  const files = tls && loadTlsFiles(tls, 'cluster.tls');
  const unwatch = files?.watch({ clock, logger, changed: (now) => nodes.useTls(now) });
  const nodes: NodeLinks = new NodeLinks({
    self: { cluster: node.clusterId, node: node.id, session: random.uuid(), secret },
    address: (other) => find(other)?.listeners[SETTING] ?? early?.get(`${other}`),
    isRunning,
    ...(peerCheck && { peerCheck: { ...peerCheck, refused: (other, why) => refused.add(other, why) } }),
    traffic: (other) =>
      metrics.counter(
        'robust_cluster_traffic_bytes_total',
        "Bytes sent and received on the connections that this node opened to other nodes, by its own and the other node's zone. The sum over all nodes counts each byte once. Excludes the metadata group",
        { node_zone: self.zone ?? '', peer_zone: find(other)?.zone ?? '' },
      ),
    ...(files && { tls: files.context }),
    clock,
    random,
    logger,
    metrics,
  });
  const bound = await nodes.listen({ host, port, setting: 'cluster' }).catch((error: unknown) => {
    unwatch?.();
    throw error;
  });
  const peers = new Map<number, Peer>();
  return {
    listener: {
      protocol: 'cluster',
      ...bound,
      setting: SETTING,
      ...(advertised !== undefined && { advertised: addressOf(advertised) }),
      ...(tls !== undefined && needsCertificate(tls).requestCert && { knowsClients: true }),
      ...(unwatch && { certificateWarnings: unwatch.certificateWarnings }),
    },
    nodes,
    refused,
    peers: (other) => {
      let peer = peers.get(other);
      if (peer === undefined) {
        // forget the nodes that have left, since disposable brokers never return
        for (const known of peers.keys())
          if (!storage?.placement.nodes().some(({ id }) => id === known)) peers.delete(known);
        peer = new RemotePeer(nodes, other);
        peers.set(other, peer);
      }
      return peer;
    },
    beforeStorage: async (meta, run) => {
      early = await FollowedRows.open({ ...world, ...EARLY_ADDRESSES, meta });
      try {
        await early.change(`${node.id}`, () => (advertised === undefined ? bound : addressOf(advertised)));
        await run();
        await early.change(`${node.id}`, () => undefined);
      } finally {
        await early.close();
        early = undefined;
      }
    },
    serve: (opened) => {
      storage = opened;
      serveStorage(nodes, opened);
    },
    close: async () => {
      unwatch?.();
      await nodes.close();
    },
  };
}

/** A recovered cluster has the id, the secret and the node addresses of the original. Only its token differs. */
async function incarnationCheck(
  own: number,
  secret: string,
  tokenFile: string,
): Promise<NonNullable<NodeLinksOptions['peerCheck']>> {
  const token = (await readFile(tokenFile, 'utf8')).trim();
  const incarnation = createHmac('sha256', secret).update(`incarnation ${token}`).digest('hex').slice(0, 16);
  return {
    claims: () => ({ incarnation }),
    refusal: ({ node, claims }) =>
      claims.incarnation === incarnation
        ? undefined
        : `node ${node} is in incarnation ${claims.incarnation} of the cluster, and node ${own} in ${incarnation}: one of them has the token that \`cluster recover\` created. Stop the recovered copy or, if the original is lost, restart its remaining nodes with the new token`,
  };
}
