/** Real nodes of the released commits are refused for the features that they lack, and only for those. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { silentLogger, systemClock, systemRandom } from '@robustmq/core';
import { changeUsedFeatures, FEATURES, releaseHas } from '@robustmq/core/internal';
import { openLevelMeta } from '@robustmq/meta';
import { FEATURE_SETS, USES } from '../../../server/test/support/feature-uses.ts';
import { ClusterNodes } from '../../support/cluster-nodes.ts';
import { BIN, ServerProcess } from '../../support/server-process.ts';
import { until } from '../../support/wait.ts';
import { requireRelease } from './release.ts';

const [OLDER, LAST] = [requireRelease('015ad3f6'), requireRelease('a633bc55')];
const RELEASED = { a633bc55: LAST, '0.1.1': requireRelease('c070b21f'), '0.1.2': requireRelease('6e520497') };
const ENGINES = FEATURE_SETS.filter((set) => set.startsWith('engines.'));
const folder = await mkdtemp(join(tmpdir(), 'robust-fence-'));
const servers: ServerProcess[] = [];
const nodes = new ClusterNodes({ folder, sets: ENGINES });
const parts = {
  features: eachFeature,
  upgrade: usedBeforeTheUpgrade,
  table: repairedTable,
  later: featureOfLaterRelease,
  cluster,
};
try {
  for (const [name, run] of Object.entries(parts)) if ((process.argv[2] ?? name) === name) await run();
} catch (error) {
  console.error(nodes.log, servers.at(-1)?.log);
  throw error;
} finally {
  await Promise.all([nodes.close(), ...servers.map((server) => server.kill())]);
  await rm(folder, { recursive: true });
}

async function eachFeature() {
  const presence = {
    sets: ['brokers.mqtt.presence=true'],
    async begin(driver) {
      await until('presence', async () => (await driver.run('topic ls --internal')).includes('mqtt.presence'));
    },
    end: ({ run }) => run('acl add deny * read topic __robust.mqtt.presence'),
  };
  for (const [feature, use] of Object.entries({ ...USES, 'mqtt-presence': presence })) {
    const data = `uses-${feature}`;
    let server = await start(data, BIN, use.sets);
    const end = await use.begin(driverOf(server));
    await end?.();
    await server.kill();
    await assert.rejects(start(data, OLDER), /FORMAT_TOO_NEW/, feature);
    const used = [feature, ...Object.keys(use.implies ?? {})];
    const lacking = Object.keys(RELEASED).filter((one) => used.some((name) => !releaseHas(one, FEATURES[name].since)));
    for (const release of lacking) await assert.rejects(start(data, RELEASED[release]), /FORMAT_TOO_NEW/, feature);
    server = await start(data, BIN);
    await use.end?.(driverOf(server));
    await driverOf(server).run('rollback check 015ad3f6 --clear');
    await server.stop();
    await (await start(data, OLDER)).stop();
    console.log(`ok: 015ad3f6 refuses a node that has used ${feature}, and starts once that is cleared`);
    for (const release of lacking) {
      await (await start(data, RELEASED[release])).stop();
      console.log(`ok: so does ${release}`);
    }
  }
}

async function repairedTable() {
  await (await start('repaired', BIN)).stop();
  const released = await start('repaired', RELEASED['0.1.1']);
  await USES.tables.begin(driverOf(released));
  await released.stop();
  const upgraded = await start('repaired', BIN);
  const check = () =>
    driverOf(upgraded)
      .run('rollback check 0.1.1')
      .catch(({ stdout }) => stdout);
  await until('the repair', async () => (await check()).includes('the table of rows'));
  await upgraded.kill();
  await assert.rejects(start('repaired', RELEASED['0.1.1']), /FORMAT_TOO_NEW.*standard-manifests/s);
  console.log('ok: an upgrade keeps out 0.1.1 only if there is a table');
}

async function usedBeforeTheUpgrade() {
  await (await start('upgraded', BIN)).kill();
  await (await start('upgraded', OLDER)).stop();
  const last = await start('upgraded', LAST);
  await USES['archive-tiers'].begin(driverOf(last));
  await last.stop();
  await (await start('upgraded', BIN)).stop();
  await assert.rejects(start('upgraded', OLDER), /FORMAT_TOO_NEW/);
  assert.match(await driverOf(await start('upgraded', LAST)).run('topic describe tiered'), /cold/);
  console.log('ok: an upgrade alone blocks nothing; tiers from before it keep out 015ad3f6, and not a633bc55');
}

async function featureOfLaterRelease() {
  const record = async (used) => {
    const meta = await openLevelMeta({ dir: join(folder, 'later/meta'), clock: systemClock, logger: silentLogger });
    await changeUsedFeatures({ meta, random: systemRandom }, () => used);
    await meta.close();
  };
  await (await start('later', BIN)).stop();
  await record({ unknown: '0.2.0' });
  await assert.rejects(start('later', LAST), /FORMAT_TOO_NEW.*uses-features-of-a-later-release/s);
  await assert.rejects(start('later', BIN), /FORMAT_TOO_NEW.*unknown \(since 0.2.0\)/s);
  await record({});
  await (await start('later', LAST)).stop();
  console.log('ok: a633bc55 and this release refuse a feature of a later release');
}

async function cluster() {
  await nodes.begin();
  await nodes.stop(3);
  const end = await USES['archive-tiers'].begin(driverOf(nodes.node(1)));

  // it was down at the first use, so its directory does not refuse the older release
  nodes.install(3, OLDER);
  await nodes.start(3).catch(() => {});
  await until('node 3 to be stopped', () => nodes.node(3).log.includes('another process'));
  assert.match(await nodes.admin(1, 'GET', '/readyz'), /node 3.*lacks archive-tiers/);
  await nodes.node(3).kill();
  await restart(3, BIN);

  await nodes.node(2).kill();
  await assert.rejects(restart(2, OLDER), /FORMAT_TOO_NEW/);
  await restart(2, LAST);
  await nodes.allUp();

  const members = async () => (await nodes.meta(1)).members.length;
  await assert.rejects(joinAs(4, OLDER), /admits only release a633bc55 or later, because it uses archive-tiers/);
  assert.equal(await members(), 3);
  await joinAs(5, LAST);

  await end();
  await nodes.command(1, 'rollback', 'check', '015ad3f6', '--clear');
  await joinAs(4, OLDER);
  assert.equal(await members(), 5);
  console.log(
    'ok: a cluster with tiers refuses 015ad3f6 at join and at start until they are cleared, and not a633bc55',
  );
}

async function start(name: string, bin: string, own: readonly string[] = [], flags: readonly string[] = []) {
  const sets = [...(bin === OLDER ? ENGINES : FEATURE_SETS), ...own];
  const server = new ServerProcess({ data: join(folder, name), cwd: folder, bin, sets, flags });
  servers.push(server);
  await server.ready();
  return server;
}

function restart(id: number, bin: string) {
  nodes.install(id, bin);
  return nodes.start(id);
}

async function joinAs(id: number, bin: string) {
  await nodes.assignPorts(id);
  const { meta, cluster } = nodes.portsOf(id);
  await start(`joining-${id}`, bin, [`meta.port=${meta}`, `cluster.port=${cluster}`], nodes.joinFlags(1));
}

function driverOf({ ports }: ServerProcess) {
  const url = `http://127.0.0.1:${ports.admin}`;
  const run = async (line: string) => (await promisify(execFile)(BIN, [...line.split(' '), '--admin', url])).stdout;
  return { url, run, kafka: ports.kafka };
}
