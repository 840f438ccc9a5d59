/** Lets a member rejoin whose volume is back after an empty directory has replaced it. See decision 099. */
import { MessageChannel } from 'node:worker_threads';
import { RobustError, silentLogger, systemClock, systemRandom } from '@robustmq/core';
import { sleep } from '@robustmq/core/internal/runtime';
import { NodeLinks } from '@robustmq/proto';
import { advertisedAddress, seedsOf, usesAddrs } from './begin.ts';
import { decideReturn } from './founding.ts';
import { inquire } from './inquiry.ts';
import { MemberDirectory, nameOfCluster } from './member-directory.ts';
import type { RaftMetaOptions } from './options.ts';

const ROUND_MS = 300;
const WAITING =
  'this node was replaced while its volume was missing, and rejoins once the cluster has a leader. Start the other members with their volumes. If one is lost, start this node without its volume again';

/** For a member that was refused for its id. @returns whether its directory is now empty, and may join */
export async function setAsideIfReplaced(options: RaftMetaOptions): Promise<boolean> {
  const { dir, alone, setAside, begin, tokenFile } = options;
  const directory = new MemberDirectory(dir, alone);
  if (setAside === undefined || !(await directory.isMember()) || !(await mayRejoin(directory, options))) return false;
  const { id } = await directory.identity();
  if (begin?.kind !== 'join' && !(usesAddrs(options) && tokenFile !== undefined)) {
    const peer = Object.values(await directory.lastPeers()).find((address) => address !== advertisedAddress(options));
    throw new RobustError('MEMBER_REMOVED', `node ${id} was replaced while its volume was missing`, {
      hint: `Start it with \`robust-server cluster join ${peer ?? 'HOST:PORT'} --token-file ${begin?.tokenFile ?? tokenFile ?? 'FILE'}\` and its usual configuration. It sets its data aside and rejoins`,
    });
  }
  await setAside(id);
  return true;
}

async function mayRejoin(directory: MemberDirectory, options: RaftMetaOptions): Promise<boolean> {
  const { tls, signal, logger, clock = systemClock, random = systemRandom } = options;
  const self = { disk: (await directory.identity()).disk, address: advertisedAddress(options) };
  const addresses = [...new Set([...seedsOf(options), ...Object.values(await directory.lastPeers())])];
  const token = await directory.token();
  const links = new NodeLinks({
    self: { cluster: nameOfCluster(token), node: 0, session: random.uuid(), secret: token },
    clock,
    random,
    ...(tls && { tls }),
    logger: silentLogger,
    address: () => undefined,
  });
  options.renewable?.((now) => links.useTls(now));
  // the clock's timers do not keep a process alive
  const { port1: keepAlive } = new MessageChannel();
  keepAlive.ref();
  try {
    for (let isFirst = true; ; isFirst = false) {
      const answers = await Promise.all(addresses.map((address) => inquire(address, { links, signal })));
      const decision = decideReturn(self, answers) ?? (isFirst ? 'stay-out' : 'wait');
      if (decision !== 'wait') return decision === 'rejoin';
      if (isFirst) {
        logger.warn({}, WAITING);
        options.opening?.({ health: () => ({ status: 'failed', detail: WAITING }) });
      }
      await sleep({ clock, ...(signal && { signal }) }, ROUND_MS);
    }
  } finally {
    keepAlive.close();
    await links.close();
  }
}
