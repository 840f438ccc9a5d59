/** Startup steps shared by nodes with and without the role meta. */
import { RobustError, StorageError, systemClock, systemRandom } from '@robustmq/core';
import { sleep } from '@robustmq/core/internal/runtime';
import type { Address } from '@robustmq/proto';
import type { JoinRequest } from './join.ts';
import { type Identity, type MemberDirectory, readToken } from './member-directory.ts';
import { addressOf } from './member-rows.ts';
import type { RaftMetaOptions } from './options.ts';

const RETRY_MS = 100;

/**
 * Obtains a node id for an empty data directory from the member `at` or a seed.
 * @throws the errors of `joinWhenUp`; TOKEN_INVALID, DATA_FOREIGN
 */
export async function joinWith(
  directory: MemberDirectory,
  how: { readonly at: string; readonly tokenFile: string; readonly address: string },
  options: RaftMetaOptions,
): Promise<Identity & { readonly token: string }> {
  const { random = systemRandom, logger } = options;
  const { address } = how;
  const others = seedsOf(options).filter((seed) => seed !== how.at && seed !== address);
  const members = [how.at, ...others];
  for (const member of members) parseAddress(member);
  const token = await readToken(how.tokenFile);
  await directory.refuseOwnData();
  const disk = await directory.disk(random);
  // loaded lazily: a member's main thread needs gRPC only to join
  const { joinWhenUp } = await import('./join-when-up.ts');
  const { id, seeds } = await joinWhenUp(
    joinRequestOf({ disk, address }, options),
    { members, token, directory },
    options,
  );
  logger.info({ id }, 'this node has joined the cluster');
  return { id, disk, seeds, token };
}

export function joinRequestOf(
  { disk, address }: Pick<JoinRequest, 'disk' | 'address'>,
  { nodeId, roles, isDisposable }: RaftMetaOptions,
): JoinRequest {
  return {
    disk,
    address,
    ...(roles && { roles }),
    ...(nodeId !== undefined && { id: nodeId }),
    ...(isDisposable === true && { isDisposable }),
  };
}

/** Whether the node finds its cluster through `addrs`. An explicit `begin` takes precedence. */
export function usesAddrs({ begin, addrs = [] }: Pick<RaftMetaOptions, 'begin' | 'addrs'>): boolean {
  return begin === undefined && addrs.length > 0;
}

/** Where to look for members: the address on the command line, then those in the configuration. */
export function seedsOf({ begin, addrs = [], seeds = [] }: RaftMetaOptions): string[] {
  return [...new Set([...(begin?.kind === 'join' ? [begin.at] : []), ...addrs, ...seeds])];
}

export function advertisedAddress({ advertised, host, port }: RaftMetaOptions): string {
  return advertised ?? (host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`);
}

/** @throws JOIN_REFUSED */
export function parseAddress(text: string): Address {
  const address = addressOf(text);
  if (address !== undefined && address.port <= 65_535) return address;
  throw new RobustError('JOIN_REFUSED', `${JSON.stringify(text)} is not a valid address`, {
    hint: 'Write HOST:PORT, with meta.host and meta.port of a member',
  });
}

export function refuseOtherId(id: number, { nodeId = id }: RaftMetaOptions): void {
  if (nodeId === id) return;
  throw new RobustError('NODE_ID_CHANGED', `this data directory belongs to node ${id}, but node.id is ${nodeId}`, {
    hint: `Set node.id to ${id}, or leave it out`,
  });
}

/** Retries until the cluster is ready, so that nodes started together wait for each other. */
export async function retryUntilReady(options: RaftMetaOptions, attempt: () => Promise<unknown>): Promise<void> {
  const { clock = systemClock, signal, logger } = options;
  for (let isFirst = true; ; isFirst = false)
    try {
      await attempt();
      return;
    } catch (error) {
      signal?.throwIfAborted();
      if (!(error instanceof StorageError) || !error.retryable) throw error;
      if (isFirst) logger.warn({ err: error }, 'waiting for the other members of the cluster');
      await sleep({ clock, ...(signal && { signal }) }, RETRY_MS);
    }
}
