/**
 * Three nodes of the last release, which refuse anonymous clients, are upgraded one at a time while a user writes. Each
 * upgraded node stores more users and rules, and after every step all nodes must enforce all of them.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ClusterNodes } from '../../support/cluster-nodes.ts';
import { BIN } from '../../support/server-process.ts';
import { until } from '../../support/wait.ts';
import { Accounts } from './logins/accounts.ts';
import { Writers } from './logins/writers.ts';
import { requireRelease, START_TIMEOUT_MS } from './release.ts';

const PASSWORD = 'password-of-admin';

const bin = requireRelease();
const folder = await mkdtemp(join(tmpdir(), 'robust-upgrade-logins-'));
const sets = ['access.anonymous=refused', `access.adminPassword=${PASSWORD}`, 'storage.internalShards=3'];
const nodes = new ClusterNodes({
  folder,
  sets,
  bin,
  amqp: true,
  login: `admin:${PASSWORD}`,
  startMs: START_TIMEOUT_MS,
});
const writers = new Writers(nodes);
const accounts = new Accounts(nodes);
try {
  await nodes.begin();
  await writers.start();
  await accounts.add(1, 'old');
  await accounts.check();
  for (const id of nodes.ids) {
    await upgrade(id);
    await accounts.add(id, `new-${id}`);
    // an old node changes access too, as long as there is one
    if (nodes.binOf(3) === bin) await accounts.add(3, `old-${id}`);
    console.log(`  node ${id} is upgraded; ${await accounts.check()} attempts were allowed or refused correctly`);
  }
  console.log(`ok: the writer was never refused, and all ${await writers.finish()} acknowledged messages are there`);
} catch (error) {
  console.error(`Last log lines:\n${nodes.log}\nData and logs are kept in ${folder}\n`, error);
  process.exitCode = 1;
}
writers.stop();
await nodes.close();
if (process.exitCode === undefined) await rm(folder, { recursive: true });
process.exit();

async function upgrade(id: number): Promise<void> {
  await nodes.command(id, 'cluster', 'drain', `${id}`);
  await nodes.stop(id);
  await writers.served();
  nodes.install(id, BIN);
  await nodes.start(id);
  await nodes.allUp();
  // a restarted node owns nothing at first
  await nodes.admin(id, 'POST', 'cluster/balance');
  await until('the shards to be balanced', async () => (await nodes.status(id)).moving === 0);
  await writers.served();
}
