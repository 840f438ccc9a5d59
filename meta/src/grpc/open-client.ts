import { RobustError, systemClock, systemRandom } from '@robustmq/core';
import { NODE_ROLES } from '@robustmq/core/internal/broker';
import { ANNOUNCEMENT, isSendingHeartbeats } from '@robustmq/core/internal/cluster';
import { sleep } from '@robustmq/core/internal/runtime';
import type { LevelMeta } from '../level-meta.ts';
import type { MetaMember } from '../meta-member.ts';
import { joinWith, parseAddress, refuseOtherId, retryUntilReady, seedsOf, usesAddrs } from '../raft/begin.ts';
import { discover } from '../raft/discover.ts';
import { removeMember } from '../raft/join.ts';
import { type ClientIdentity, MemberDirectory, readToken } from '../raft/member-directory.ts';
import type { RaftMetaOptions } from '../raft/options.ts';
import { Failover, RETRY_MS } from './failover.ts';
import { duplicateNodeError } from './handlers.ts';
import { RemoteMeta } from './remote-meta.ts';

/** The implementation of `openRaftMeta` for a node without the role meta. */
export async function openClient(options: RaftMetaOptions): Promise<LevelMeta & { readonly member: MetaMember }> {
  const { dir, alone, tls, begin, roles = NODE_ROLES, clock = systemClock, random = systemRandom, logger } = options;
  const directory = new MemberDirectory(dir, alone);
  const { id, disk, addresses } = (await directory.client()) ?? (await join(directory, options));
  refuseOtherId(id, options);
  // a node that has already joined may be given a new address and token: all members may have moved, and a recovered
  // cluster has a new token
  const given = begin?.kind === 'join' ? begin : undefined;
  if (given !== undefined) parseAddress(given.at);
  const stored = await directory.token();
  // the token file may have been removed
  const tokenFile = given?.tokenFile ?? options.tokenFile;
  const token = tokenFile === undefined ? stored : await readToken(tokenFile).catch(() => stored);
  const members = new Failover(addresses, { token, node: id, disk, tls, clock, random }, seedsOf(options));
  const session = `${id}-${random.uuid()}`;
  let isOwnCluster = false;
  let saving = Promise.resolve();
  const save = (): Promise<void> => {
    const write = (): Promise<void> => directory.saveClient({ id, disk, addresses: members.addresses }, token);
    if (isOwnCluster) saving = saving.then(write, write);
    return saving;
  };
  const meta = new RemoteMeta({ members, session, clock, logger, moved: save });
  const interrupt = (): void => void meta.close();
  options.signal?.addEventListener('abort', interrupt);
  try {
    options.renewable?.((now) => members.useTls(now));
    options.opening?.(meta);
    await retryUntilReady(options, async () => {
      await meta.get('').catch((error: unknown) => {
        throw members.foreignRefusal ?? error;
      });
      // this returns once the member's node has started, which must happen first after a recovery
      await members.call('Join', { id, disk, address: '', roles, ...ANNOUNCEMENT });
      if (await isSendingHeartbeats(meta, id, clock)) throw duplicateNodeError(id);
      await members.call('BeginSession', { session });
    });
    while (!meta.isFollowing && members.ended === undefined) await sleep({ clock }, RETRY_MS);
    isOwnCluster = true;
    if (token !== stored || members.addresses.join() !== addresses.join()) await save();
  } catch (error) {
    await meta.close();
    throw error;
  } finally {
    options.signal?.removeEventListener('abort', interrupt);
  }
  const member: MetaMember = {
    nodeId: id,
    isFounder: false,
    isRecovered: false,
    // only members are recovered or admit other nodes
    passed: async () => {},
    letIn: () => {},
    useTls: (now) => members.useTls(now),
    status: () => meta.status(),
    remove: (node) => removeMember(meta, node, { clock, random }),
    transfer: (to) => meta.transfer(to),
    tokenFile: directory.tokenFile,
    refused: new Promise((resolve) => {
      void meta.ended.then((error) => error !== undefined && error.code !== 'CLOSED' && resolve(error));
    }),
  };
  return Object.assign(meta, { member });
}

async function join(directory: MemberDirectory, options: RaftMetaOptions): Promise<ClientIdentity> {
  if (await directory.isMember())
    throw new RobustError('ROLES_INVALID', 'this node is a member of Meta, and roles lacks meta', {
      hint: 'Add meta to roles. Or remove the node from the cluster, and let it join again with an empty data directory',
    });
  const { id, disk, seeds, token } = await requestAdmission(directory, options);
  const identity = { id, disk, addresses: Object.values(seeds) };
  await directory.saveClient(identity, token);
  return identity;
}

async function requestAdmission(directory: MemberDirectory, options: RaftMetaOptions): ReturnType<typeof joinWith> {
  const { begin, logger } = options;
  if (begin?.kind === 'join') return joinWith(directory, { ...begin, address: '' }, options);
  const found = usesAddrs(options) ? await discover(directory, '', options) : undefined;
  if (found?.admission === undefined)
    throw new RobustError('ROLES_INVALID', 'a node without the role meta can only join a cluster', {
      hint: 'Set meta.addrs, start it with --join HOST:PORT --token-file FILE, or add meta to roles',
    });
  logger.info({ id: found.admission.id }, 'this node has joined the cluster');
  return { ...found.admission, disk: found.disk, token: found.token };
}
