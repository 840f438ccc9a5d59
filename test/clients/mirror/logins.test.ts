import { pbkdf2Sync } from 'node:crypto';
import { expect, onTestFinished, test } from 'vitest';
import { freePort } from '../../support/free-port.ts';
import { startApacheKafka } from '../../support/servers/apache-kafka.ts';
import { untilEqual } from './logs.ts';
import { positionsOf, recordsOf } from './readers.ts';
import { MECHANISMS, PASSWORD, pem, securitySettings } from './secured-kafka.ts';
import { startNodes } from './sides.ts';
import { keys, Writer } from './writer.ts';

const RESOURCES = { topic: 2, group: 3, cluster: 4 };
const OPERATIONS = { read: 3, describe: 8, describeConfigs: 10 };

test('follows Apache Kafka over TLS with PLAIN and SCRAM, and reports the groups that its ACLs hide', async () => {
  const securePort = await freePort();
  const kafka = await startApacheKafka({ saslTlsPort: securePort, settings: securitySettings() });
  onTestFinished(() => kafka.stop());
  using source = await Writer.open(kafka.port);
  await addScramUser(source);
  await allow(source, 'read', 'topic', '*');
  await allow(source, 'describeConfigs', 'topic', '*');
  await allow(source, 'describe', 'group', 'shown');
  const topics = Object.keys(MECHANISMS);
  for (const topic of topics) await source.create(topic).then(() => source.send(topic, keys(topic, 5)));
  for (const group of ['shown', 'hidden']) await source.commit(group, 'plain', 3);

  const setting = (name: string, mechanism: string, groups: string, password = PASSWORD): string =>
    `sources.${name}=${JSON.stringify({
      servers: [`127.0.0.1:${securePort}`],
      topics: name,
      groups,
      tls: { authorities: pem('authority') },
      sasl: { mechanism, user: 'mirror', password },
      refreshIntervalMs: 500,
    })}`;
  const nodes = await startNodes(1, [
    setting('plain', MECHANISMS.plain, '*'),
    setting('sha256', MECHANISMS.sha256, 'shown'),
    setting('sha512', MECHANISMS.sha512, 'hidden'),
    setting('wrong', MECHANISMS.sha512, '*', 'another-password'),
  ]);
  const port = nodes.port('kafka');
  for (const topic of topics) await untilEqual(topic, kafka.port, port, (side) => recordsOf(side, topic));
  await untilEqual('the visible group', kafka.port, port, (side) => positionsOf(side, 'shown'));
  const status = () => nodes.command(1, 'mirror', 'status');
  const promote = (topic: string) => nodes.command(1, 'mirror', 'promote', topic);
  await expect
    .poll(status)
    .toMatch(
      /plain: .*may hide groups.*\n(.*not copied.*\n)*sha512: .*group hidden.*\n(.*not copied.*\n)*wrong: the login of mirror/,
    );
  await expect(promote('plain')).rejects.toThrow('may hide groups');
  await promote('sha256');

  await allow(source, 'describe', 'cluster', 'kafka-cluster');
  await expect.poll(status).toMatch(/plain: .*group hidden: GROUP_AUTHORIZATION_FAILED/);
  await allow(source, 'describe', 'group', 'hidden');
  await expect.poll(() => positionsOf(port, 'hidden')).toEqual(['plain 0 3 at 3']);
  await promote('plain');
});

async function addScramUser(source: Writer): Promise<void> {
  const [salt, iterations] = [Buffer.from('salt'), 4096];
  for (const [at, bits] of [256, 512].entries()) {
    const saltedPassword = pbkdf2Sync(PASSWORD, salt, iterations, bits / 8, `sha${bits}`);
    const upsertions = [{ name: 'mirror', mechanism: at + 1, iterations, salt, saltedPassword }];
    await source.call('AlterUserScramCredentials', { upsertions });
  }
}

function allow(source: Writer, operation: keyof typeof OPERATIONS, type: keyof typeof RESOURCES, name: string) {
  const literal = { resourceType: RESOURCES[type], resourceName: name, resourcePatternType: 3 };
  const allowed = { principal: 'User:mirror', host: '*', operation: OPERATIONS[operation], permissionType: 3 };
  return source.call('CreateAcls', { creations: [{ ...literal, ...allowed }] });
}
