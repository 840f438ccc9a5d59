/**
 * `npm run bench -- failover [--kills 6] [--shards 100] [--per-request 1000] [--profile]`: three nodes and a journal
 * topic with an open segment in each shard. It alternately kills the Meta leader and another node with SIGKILL, and
 * measures the time until Meta has a leader, until Kafka's Metadata lists only live owners, and until each shard has
 * accepted a record. The killed node owns at least a third of the shards.
 */
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { ClusterNodes } from '../../test/support/cluster-nodes.ts';
import { until } from '../../test/support/wait.ts';
import { allowProfiles, printProfile } from '../support/profile.ts';
import { liveOwners, writeToShards } from './shard-writes.ts';

const TOPIC = 'failover';
const GOALS_MS = { elected: 2000, named: 3000, 'named, leader killed': 4000, served: 4000 };

const { values: flags } = parseArgs({
  options: {
    kills: { type: 'string', default: '6' },
    shards: { type: 'string', default: '100' },
    'per-request': { type: 'string', default: '1000' },
    profile: { type: 'boolean', default: false },
  },
});
const shards = Number(flags.shards);
/** The killed node owns at least this many shards. */
const share = Math.floor(shards / 3);
if (flags.profile) allowProfiles();
const folder = await mkdtemp(join(tmpdir(), 'robust-failover-'));
const nodes = new ClusterNodes({ folder, sets: [] });
const rounds: Record<string, number>[] = [];
try {
  await nodes.begin();
  await nodes.admin(1, 'POST', 'topics', { name: TOPIC, settings: { shards } });
  for (let kill = 0; kill < Number(flags.kills); kill++) {
    rounds.push(await round(kill % 2 === 0));
    console.log(JSON.stringify(rounds.at(-1)));
  }
} finally {
  await nodes.kill();
  await rm(folder, { recursive: true });
}
for (const [what, goal] of Object.entries(GOALS_MS)) {
  const times = rounds.flatMap((one) => one[what] ?? []).sort((a, b) => a - b);
  const worst = times.at(-1);
  if (worst === undefined) continue;
  const verdict = `goal ${goal}: ${worst <= goal ? 'met' : 'MISSED'}`;
  console.log(
    `${what.padEnd(22)}median ${times[times.length >> 1]} ms, worst of ${times.length} ${worst} ms, ${verdict}`,
  );
}

async function round(killsLeader: boolean): Promise<Record<string, number>> {
  await until('an even spread', async () => {
    const { moving } = JSON.parse(await nodes.admin(1, 'POST', 'cluster/balance', {}));
    return moving === 0 && (await nodes.status(1)).moving === 0;
  });
  const leader = await nodes.leader();
  const victim = killsLeader ? leader : (leader % 3) + 1;
  const living = nodes.others(victim);
  await giveShare(victim);
  await writeToAll(nodes.ids);
  // kill at a random point between two heartbeats
  await sleep(1000 + Math.random() * 500);
  const owned = (await owners(nodes.ids)).filter((owner) => owner === victim).length;
  if (owned < share) throw new Error(`node ${victim} owns only ${owned} of ${shards} shards`);
  const killedAt = Date.now();
  await nodes.node(victim).kill();
  let named = 0;
  let served = 0;
  const write = async (): Promise<void> => {
    const elapsed = (): number => Date.now() - killedAt;
    [named, served] = await Promise.all([owners(living).then(elapsed), writeToAll(living).then(elapsed)]);
  };
  await (flags.profile
    ? printProfile(
        living.map((id) => nodes.node(id).pid),
        write,
      )
    : write());
  const times = killsLeader
    ? { elected: await electedAfter(killedAt, living), 'named, leader killed': named }
    : { named };
  await nodes.start(victim);
  return { victim, owned, ...times, served };
}

/** The balancer tolerates small differences and also counts internal shards, so it may leave the node too few. */
async function giveShare(to: number): Promise<void> {
  const others = (await owners(nodes.ids)).flatMap((owner, shard) => (owner === to ? [] : shard));
  for (const shard of others.slice(shards - share)) await nodes.move(TOPIC, shard, to);
}

function owners(living: readonly number[]): Promise<number[]> {
  return liveOwners(nodes, { topic: TOPIC, shards, living });
}

function writeToAll(living: readonly number[]): Promise<void> {
  return writeToShards(nodes, { topic: TOPIC, shards, living, perRequest: Number(flags['per-request']) });
}

/**
 * Time until the last live node knows the new leader. It is read from the logs, because a status request would itself
 * wait for Meta.
 */
async function electedAfter(killedAt: number, living: readonly number[]): Promise<number> {
  const logs = await Promise.all(living.map((id) => readFile(join(folder, `${id}.log`), 'utf8')));
  const heard = logs.map((log) =>
    [...log.matchAll(/^(\S+) .*Meta has a leader/gm)].map(([, at = '']) => Date.parse(at)).find((at) => at > killedAt),
  );
  return Math.max(...heard.map((at = Infinity) => at)) - killedAt;
}
