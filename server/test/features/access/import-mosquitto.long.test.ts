import { pbkdf2Sync } from 'node:crypto';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { silentLogger } from '@robustmq/core';
import { startNode } from '@robustmq/server';
import amqp from 'amqplib';
import { Kafka, logLevel } from 'kafkajs';
import mqtt from 'mqtt';
import { expect, test } from 'vitest';
import { ClusterNodes } from '../../../../test/support/cluster-nodes.ts';
import { freePort } from '../../../../test/support/free-port.ts';
import { until } from '../../../../test/support/wait.ts';
import { command, configIn, inFolder, portOf, urlOf, withNode } from '../../support/node-fixture.ts';

const SALT = Buffer.from('twelve bytes');
const DIGEST = pbkdf2Sync('s3cret', SALT, 101, 64, 'sha512').toString('base64');
const HASH = `$7$101$${SALT.toString('base64')}$${DIGEST}`;
const IMPORT = 'import mosquitto --passwords passwd --acl acl';
const NARROW = `${IMPORT} --patterns-for-imported`;
const LOGINS = ['access.anonymous=refused', 'access.adminPassword=ours'];
const env = { ROBUST_USER: 'admin', ROBUST_PASSWORD: 'ours' };

async function writeFiles(folder, files) {
  for (const [name, lines] of Object.entries(files)) await writeFile(join(folder, name), lines.join('\n'));
}

function connectMqtt(port, username) {
  const options = { host: '127.0.0.1', port, protocolVersion: 5, reconnectPeriod: 0 };
  return mqtt.connectAsync({ ...options, username, password: 's3cret' });
}

test('patterns grant to later users unless that is turned off, and wider access is reported', async () => {
  const bridge = `brokers.mqtt.bridges=[{ name: old, address: "127.0.0.1:${await freePort()}", remoteUsername: link, topics: [{ pattern: x }] }]`;
  return withNode({ sets: [...LOGINS, bridge] }, async (node, cwd) => {
    const run = (line, stdin) => command(line.split(' '), { node, cwd, env, stdin });
    const mayPublish = async (user) => {
      const client = await connectMqtt(portOf(node, 'mqtt'), user);
      return client
        .publishAsync('all/x', '', { qos: 1 })
        .then(
          () => true,
          () => false,
        )
        .finally(() => client.endAsync());
    };
    await run('user add other --role none --password-file -', 's3cret');
    await run('acl add allow other write mqtt-topic other/#');
    await writeFiles(cwd, { passwd: [`meter:${HASH}`, `link:${HASH}`], acl: ['pattern all/#'] });
    expect((await run(NARROW)).error).toMatch(/"link" is the login of this node's bridge.*only to the imported/s);
    expect([await mayPublish('meter'), await mayPublish('other')]).toEqual([true, false]);
    const before = JSON.parse((await run('acl ls --json')).out);
    await run(IMPORT);
    await run('user add later --role none --password-file -', 's3cret');
    expect([await mayPublish('other'), await mayPublish('later')]).toEqual([true, true]);
    expect(JSON.parse((await run('acl ls --json')).out)).toEqual(expect.arrayContaining(before));
    expect((await run(IMPORT)).out).toContain('Rules: 0 added, 2 unchanged');
    expect((await run(NARROW)).error).toContain('grant pattern lines to all users: 2');
  });
});

test('a pattern gives a later user MQTT names, and no topic or queue in any protocol', () =>
  withNode({ sets: [...LOGINS, 'brokers.amqp.port=0'] }, async (node, cwd) => {
    const run = (line, more) => command(line.split(' '), { node, cwd, env, ...more });
    await writeFiles(cwd, { passwd: [`meter:${HASH}`], acl: ['pattern #', 'pattern %u'] });
    await run('topic create later');
    await run(IMPORT);
    await run('user add later --role none --password-file -', { stdin: 's3cret' });
    await run('pub later secret');
    const device = await connectMqtt(portOf(node, 'mqtt'), 'later');
    await device.publishAsync('later/state', 'on', { qos: 1 });
    await expect(device.publishAsync('later', 'x', { qos: 1 })).rejects.toMatchObject({ code: 0x87 });
    await device.endAsync();

    const headers = { authorization: `Basic ${btoa('later:s3cret')}` };
    const sasl = { mechanism: 'plain', username: 'later', password: 's3cret' };
    const brokers = [`127.0.0.1:${portOf(node, 'kafka')}`];
    const kafka = new Kafka({ brokers, sasl, logLevel: logLevel.NOTHING, connectionTimeout: 60_000 }).admin();
    for (const topic of ['later', 'mqtt']) {
      expect((await fetch(`${urlOf(node)}/api/v1/topics/${topic}/records`, { headers })).status).toBe(403);
      await expect(kafka.fetchTopicOffsets(topic)).rejects.toThrow(/authoriz/i);
    }
    await kafka.disconnect();
    // a user who may use nothing in a virtual host cannot open it
    await expect(amqp.connect(`amqp://later:s3cret@127.0.0.1:${portOf(node, 'amqp')}`)).rejects.toThrow(
      'ConnectionClose',
    );
  }));

test('the import reports each line, changes nothing in a dry or second run, and is audited without secrets', () =>
  inFolder(async (logs) => {
    await withNode({ sets: [...LOGINS, `access.auditFile=${join(logs, 'audit')}`] }, async (node, cwd) => {
      const run = (line, stdin) => command(line.split(' '), { node, cwd, env, stdin });
      await run('user add taken --role none --password-file -', 'another');
      await writeFiles(cwd, {
        passwd: [`meter:${HASH}`, `admin:${HASH}`, `taken:${HASH}`, 'plain:s3cret', `a,b:${HASH}`],
        acl: [
          'user meter',
          'topic m/#',
          'user taken',
          'topic read #',
          'topic deny keys/#',
          'user cert',
          'topic read c',
        ],
      });
      const listings = async () => (await run('user ls')).out + (await run('acl ls')).out;
      const empty = await listings();
      const dry = await run(`${IMPORT} --dry-run`);
      expect(await listings()).toBe(empty);
      const real = await run(IMPORT);
      expect(dry.out).toBe(`${real.out}This was a dry run: nothing was changed.\n`);
      expect(real.code).toBe(1);
      expect(real.out.split('\n')).toEqual([
        'passwd:2: skipped: user "admin": an admin has this name, and an import never replaces an admin',
        'passwd:3: skipped: user "taken": it already exists with another password. To replace it, add --overwrite',
        expect.stringMatching(/^passwd:4: skipped: .*--plain-text/),
        expect.stringMatching(/^passwd:5: skipped: .*name is not valid/),
        'acl:4: skipped: user "taken" is not imported, so it gets no permissions',
        'Users: 1 created, 0 replaced, 0 unchanged. Rules: 4 added, 0 unchanged. Lines skipped: 5.',
        '',
      ]);
      const imported = await listings();
      expect(imported).toMatch(/meter +none +imported \(pbkdf2-sha512\)/);
      expect(imported).toMatch(/deny +taken/);
      expect((await run(IMPORT)).out).toContain('0 created, 0 replaced, 1 unchanged. Rules: 0 added, 4 unchanged');
      expect(await listings()).toBe(imported);

      await run('user delete meter');
      expect((await run(`${IMPORT} --plain-text`)).out).toMatch(/"meter": it was deleted.*1 created.* 0 added/s);
      expect((await run(`${IMPORT} --plain-text --overwrite`)).out).toContain('1 created, 1 replaced, 1 unchanged');
      for (const user of ['meter', 'taken', 'plain']) await (await connectMqtt(portOf(node, 'mqtt'), user)).endAsync();
    });
    const audit = await readFile(join(logs, 'audit'), 'utf8');
    expect([audit.match(/import the user/g).length, audit.match(/import the rule/g).length]).toEqual([4, 7]);
    for (const secret of [DIGEST, 's3cret']) expect(audit).not.toContain(secret);
  }));

test('an import into a node without an admin changes nothing, and says how to add one', () =>
  withNode({}, async (node, cwd) => {
    const run = (line) => command(line.split(' '), { node, cwd });
    await writeFiles(cwd, { passwd: [`meter:${HASH}`], acl: ['user meter', 'topic #'] });
    for (const line of [`${IMPORT} --dry-run`, IMPORT, 'import mosquitto --passwords passwd --role read'])
      expect(await run(line)).toMatchObject({ code: 1, error: expect.stringContaining('user add admin --role admin') });
    expect((await run('user ls')).out).toContain('No users yet');
  }));

test('invalid input imports nothing, and open anonymous access causes a warning', () =>
  withNode({ sets: ['access.anonymous=admin'] }, async (node, cwd) => {
    const run = (line) => command(line.split(' '), { node, cwd });
    await writeFiles(cwd, { passwd: [`meter:${HASH}`], acl: ['user meter', 'topic #', 'topic dney keys/#'] });
    expect(await run(IMPORT)).toMatchObject({ code: 1, out: expect.stringMatching(/^acl:3: error: "dney"/) });
    const swapped = await run('import mosquitto --passwords acl --acl passwd');
    expect([swapped.code, swapped.out.includes(DIGEST.slice(0, 8))]).toEqual([1, false]);
    for (const flags of ['', ' --role admin', ' --acl -', ' --role write --acl acl'])
      expect((await run(`import mosquitto --passwords passwd${flags}`)).code).toBe(2);
    const users = Array.from({ length: 1001 }, (_, at) => ({ name: `m${at}`, role: 'none' }));
    const request = {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ users }),
    };
    expect((await fetch(`${urlOf(node)}/api/v1/access/import`, request)).status).toBe(400);
    expect((await run('user ls')).out).toContain('No users yet');
    expect(await run('import mosquitto --passwords passwd --role read')).toMatchObject({
      code: 0,
      error: expect.stringContaining('do not log in have the role admin'),
    });
  }));

test('an imported password works in each protocol after a snapshot is restored, and with SCRAM once it is set again', () =>
  inFolder(async (cwd) => {
    const sets = [...LOGINS, 'brokers.amqp.port=0', `snapshots.dir=${join(cwd, 'snapshots')}`];
    await writeFiles(cwd, { passwd: [`meter:${HASH}`] });
    await withNode({ sets }, async (node) => {
      for (const line of ['import mosquitto --passwords passwd --role write', 'snapshot create first'])
        expect(await command(line.split(' '), { node, cwd, env })).toMatchObject({ code: 0 });
    });
    const restore = 'snapshot restore first --dir snapshots --data data';
    expect(await command(restore.split(' '), { cwd })).toMatchObject({ code: 0 });
    const node = await startNode(await configIn(cwd, sets), { logger: silentLogger });
    try {
      const login = { username: 'meter', password: 's3cret' };
      const kafkaLogin = async (mechanism) => {
        const brokers = [`127.0.0.1:${portOf(node, 'kafka')}`];
        const options = { brokers, sasl: { mechanism, ...login }, logLevel: logLevel.NOTHING, retry: { retries: 0 } };
        const admin = new Kafka(options).admin();
        await admin.connect().finally(() => admin.disconnect());
      };
      await kafkaLogin('plain');
      await expect(kafkaLogin('scram-sha-512')).rejects.toThrow(/uthentication/);
      await (await amqp.connect({ hostname: '127.0.0.1', port: portOf(node, 'amqp'), ...login })).close();
      await (await connectMqtt(portOf(node, 'mqtt'), 'meter')).endAsync();
      const asMeter = { node, env: { ROBUST_USER: 'meter', ROBUST_PASSWORD: 's3cret' }, stdin: 's3cret' };
      expect(await command(['user', 'alter', 'meter', '--password-file', '-'], asMeter)).toMatchObject({ code: 0 });
      await kafkaLogin('scram-sha-512');
    } finally {
      await node.stop();
    }
  }));

test("an import that is cut off by the leader's kill -9 is completed on another node", { timeout: 180_000 }, () =>
  inFolder(async (folder) => {
    const names = Array.from({ length: 2000 }, (_, at) => `m${at}`);
    await writeFiles(folder, {
      passwd: names.map((name) => `${name}:${HASH}`),
      acl: names.flatMap((name) => [`user ${name}`, `topic deny ${name}/keys`, `topic write ${name}/#`]),
    });
    const cluster = new ClusterNodes({ folder, sets: ['access.anonymous=admin'] });
    const runAt = (id, line) =>
      command([...line.split(' '), '--admin', `http://127.0.0.1:${cluster.portsOf(id).admin}`], { cwd: folder });
    const countAt = async (id, what) => JSON.parse(await cluster.admin(id, 'GET', what))[what].length;
    try {
      await cluster.begin();
      const leader = await cluster.leader();
      const [second, third] = cluster.others(leader);
      const importing = runAt(leader, IMPORT);
      await until('the first users', async () => (await countAt(second, 'users')) > 0);
      await cluster.node(leader).kill();
      await importing;
      await until('the import to complete', async () => (await runAt(second, IMPORT)).code === 0);
      await cluster.start(leader);
      for (const id of [third, leader]) {
        await expect.poll(async () => [await countAt(id, 'users'), await countAt(id, 'rules')]).toEqual([2000, 4000]);
        const client = await connectMqtt(cluster.portsOf(id).mqtt, 'm1999');
        await expect(client.publishAsync('m1999/keys', '', { qos: 1 })).rejects.toThrow('Not authorized');
        await client.endAsync();
        expect((await runAt(id, 'acl explain m1999 write mqtt-topic m1999/x')).out).toContain('Allowed');
      }
    } finally {
      await cluster.close();
    }
  }),
);
