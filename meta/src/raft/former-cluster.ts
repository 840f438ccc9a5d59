/** Prevents a node that has lost its disk from founding a second cluster next to the one it belonged to. */
import { type Clock, type Random, RobustError, silentLogger } from '@robustmq/core';
import { sleep } from '@robustmq/core/internal/runtime';
import { NodeLinks } from '@robustmq/proto';
import type { Greeting } from './address-book.ts';
import { LISTEN_MS } from './founding.ts';
import { clusterExists } from './join.ts';
import { isNameOfCluster, nameOfCluster } from './member-directory.ts';
import { addressOf } from './member-rows.ts';
import type { RaftMetaOptions } from './options.ts';
import { fromJson, GREET, WHO } from './peer-calls.ts';

const SEED_TIMEOUT_MS = 2000;

export interface FormerClusterOptions extends Pick<RaftMetaOptions, 'host' | 'port' | 'tls' | 'seeds' | 'signal'> {
  readonly clock: Clock;
  readonly random: Random;
}

/**
 * Listens briefly for members that call this address, and asks the seeds.
 * @throws CLUSTER_EXISTS, PORT_IN_USE, BIND_FAILED
 */
export async function refuseFormerCluster(options: FormerClusterOptions, token?: string): Promise<void> {
  const { host, port, tls, seeds = [], signal, clock, random } = options;
  const secret = token ?? random.uuid();
  const self = { cluster: nameOfCluster(secret), node: 0, session: random.uuid(), secret };
  let found: RobustError | undefined;
  const links = new NodeLinks({
    self,
    clock,
    random,
    ...(tls && { tls }),
    logger: silentLogger,
    address: () => undefined,
    // only members of a running cluster set `to`; a node that is waiting to join does not
    called: ({ cluster, node, to }) => {
      if (to !== undefined && isNameOfCluster(cluster))
        found = clusterExists(`node ${node} of a running cluster expects node ${to} at this address`, to);
    },
  });
  links.serve(GREET, async (request) => {
    const { id, address } = fromJson<Greeting>(request);
    found ??= clusterExists(`node ${id} at ${address} is looking for its cluster at this address`);
    throw found;
  });
  const ask = async (seed: string): Promise<void> => {
    const at = addressOf(seed);
    if (at === undefined) return;
    const isMember = await links.callAt(at, WHO, [], { timeoutMs: SEED_TIMEOUT_MS }).then(() => true, hasOtherToken);
    if (isMember)
      found ??= clusterExists(`a member of a cluster answers at ${seed}, which is in meta.addrs or meta.seeds`);
  };
  try {
    await links.listen({ host, port, setting: 'meta' });
    await Promise.all([sleep({ clock, ...(signal && { signal }) }, LISTEN_MS), ...seeds.map(ask)]);
  } finally {
    await links.close();
  }
  if (found !== undefined) throw found;
}

function hasOtherToken(error: unknown): boolean {
  return error instanceof RobustError && error.message.includes('is of cluster');
}
