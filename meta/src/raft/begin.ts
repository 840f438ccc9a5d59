/** Steps of a start that nodes with and without the role meta share. */
import {
  hasRole,
  messageWithHint,
  RobustError,
  StorageError,
  sleep,
  systemClock,
  systemRandom,
  toldError,
} from '@robustmq/core';
import type { Address } from '@robustmq/proto';
import type { Admission } from './join.ts';
import { type Identity, type MemberDirectory, readToken } from './member-directory.ts';
import { addressOf } from './member-rows.ts';
import type { RaftMetaOptions } from './open.ts';

const LOOK_MS = 100;
const JOIN_RETRY_MS = 400;
/** A node that is starting drops connections for a moment. One that keeps doing so has other TLS settings, or is no member. */
const MAX_DROPPED = 4;

/** Asks the member `at`, or a seed, for an id for an empty data directory. Waits until one of them is up. @throws as `askToJoin`; TOKEN_INVALID, DATA_FOREIGN */
export async function joinWith(
  directory: MemberDirectory,
  how: { readonly at: string; readonly tokenFile: string; readonly address: string },
  options: RaftMetaOptions,
): Promise<Identity & { readonly token: string }> {
  const { host, port, tls, nodeId, roles, signal, clock = systemClock, random = systemRandom, logger } = options;
  parseAddress(how.at);
  const token = await readToken(how.tokenFile);
  await directory.refuseOwnData();
  const disk = await directory.disk(random);
  const { askToJoin, NoAnswer } = await import('./ask-to-join.ts'); // a member's main thread needs gRPC only once
  const listen = hasRole(options, 'meta') ? { host, port } : undefined;
  const request = { disk, address: how.address, ...(roles && { roles }), ...(nodeId !== undefined && { id: nodeId }) };
  const members = [how.at, ...seedsOf(options).filter((seed) => seed !== how.at && seed !== how.address)];
  let detail = '';
  let dropped = 0;
  options.opening?.({ health: () => ({ status: detail === '' ? 'ok' : 'failed', detail }) });
  const ask = async (where: string): Promise<Admission | undefined> => {
    try {
      return await askToJoin(request, {
        at: parseAddress(where),
        where,
        token,
        listen,
        clock,
        random,
        signal,
        ...(tls && { tls }),
      });
    } catch (error) {
      signal?.throwIfAborted();
      const isWaiting = error instanceof NoAnswer || (error instanceof StorageError && error.retryable);
      if (!isWaiting) throw error;
      if (where !== how.at) return undefined;
      dropped = error instanceof NoAnswer && error.wasDropped ? dropped + 1 : 0;
      if (dropped >= MAX_DROPPED) throw error;
      const isFirst = detail === '';
      detail = `waiting to join the cluster: ${messageWithHint(toldError(error))}`;
      if (isFirst) logger.warn({}, detail);
      return undefined;
    }
  };
  for (; ; await sleep({ clock, ...(signal && { signal }) }, JOIN_RETRY_MS))
    for (const where of members) {
      const admission = await ask(where);
      if (admission === undefined) continue;
      detail = '';
      logger.info({ id: admission.id }, 'this node has joined the cluster');
      return { id: admission.id, disk, seeds: admission.seeds, token };
    }
}

/** Where to look for members: the address on the command line, then those in the configuration. */
export function seedsOf({ begin, seeds = [] }: RaftMetaOptions): string[] {
  return [...new Set([...(begin?.kind === 'join' ? [begin.at] : []), ...seeds])];
}

/** @throws JOIN_REFUSED */
export function parseAddress(text: string): Address {
  const address = addressOf(text);
  if (address !== undefined && address.port <= 65_535) return address;
  throw new RobustError('JOIN_REFUSED', `${JSON.stringify(text)} is no address`, {
    hint: 'Write HOST:PORT, with meta.host and meta.port of a member',
  });
}

export function refuseOtherId(id: number, { nodeId = id }: RaftMetaOptions): void {
  if (nodeId === id) return;
  throw new RobustError('NODE_ID_CHANGED', `this data directory is that of node ${id}, and node.id is ${nodeId}`, {
    hint: `Set node.id to ${id}, or leave it out`,
  });
}

/** Nodes that all start at once wait for each other. */
export async function untilReady(options: RaftMetaOptions, ask: () => Promise<unknown>): Promise<void> {
  const { clock = systemClock, signal, logger } = options;
  for (let isFirst = true; ; isFirst = false)
    try {
      await ask();
      return;
    } catch (error) {
      signal?.throwIfAborted();
      if (!(error instanceof StorageError) || !error.retryable) throw error;
      if (isFirst) logger.warn({ err: error }, 'waiting for the other members of the cluster');
      await sleep({ clock, ...(signal && { signal }) }, LOOK_MS);
    }
}
