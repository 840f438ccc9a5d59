import { isStorageError, silentLogger } from '@robustmq/core';
import { NodeLinks } from '@robustmq/proto';
import { Channel, type ChannelOptions } from '../grpc/channel.ts';
import { parseAddress } from './begin.ts';
import type { MemberAnswer } from './founding.ts';
import { INQUIRE } from './inquiry.ts';
import { nameOfCluster } from './member-directory.ts';
import type { Probe } from './older-peers.ts';
import { fromJson, REPORT } from './peer-calls.ts';
import type { Report } from './peer-reports.ts';

const TIMEOUT_MS = 2000;

/** Asks the member at an address about itself, as a node without an id. @returns `undefined` if none answers */
export async function probeMember(address: string, options: Omit<ChannelOptions, 'node'>): Promise<Probe | undefined> {
  const { token, tls, clock, random } = options;
  let peer: Probe['peer'];
  // only the handshake names the process, and both answers must come from the same one
  const refusal = (answering: NonNullable<Probe['peer']>): string | undefined => {
    peer ??= answering;
    return answering.node !== 0 && answering.session === peer.session ? undefined : 'another process answers';
  };
  const links = new NodeLinks({
    self: { cluster: nameOfCluster(token), node: 0, session: random.uuid(), secret: token },
    peerCheck: { claims: () => ({}), refusal: () => undefined, withoutClaims: { refusal, allows: () => true } },
    address: () => undefined,
    logger: silentLogger,
    clock,
    random,
    ...(tls && { tls }),
  });
  const ask = async <T>(service: string): Promise<T> =>
    fromJson(await links.callAt(parseAddress(address), service, [], { timeoutMs: TIMEOUT_MS }));
  try {
    const { voters } = (await ask<Report>(REPORT)).members;
    const { members, hasLeader } = await ask<MemberAnswer>(INQUIRE);
    return { peer, members, hasLeader, state: voters.length === 0 && members.length === 0 ? 'new' : 'open' };
  } catch (error) {
    if (isStorageError(error, 'META_UNAVAILABLE')) return { peer, members: [], hasLeader: false, state: 'closed' };
    if (!isStorageError(error, 'NOT_SUPPORTED')) return undefined;
    const members = await membersWithoutDisks(new Channel(address, { ...options, node: 0 }));
    return { peer, members, hasLeader: false, state: 'unsupported' };
  } finally {
    await links.close();
  }
}

async function membersWithoutDisks(channel: Channel): Promise<Probe['members']> {
  const status = await channel.call('Members', {}, TIMEOUT_MS).catch(() => undefined);
  channel.close();
  return status?.members.map(({ id, address = '' }) => ({ id, address, disk: '' })) ?? [];
}
