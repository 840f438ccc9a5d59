import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { FollowedRows, type Meta, silentLogger, systemClock, systemRandom } from '@robustmq/core';
import { expect, test } from 'vitest';
import { RULE_PREFIX, ruleCodec, ruleKey } from '../../../brokers/common/src/access/rows.ts';
import { freePort } from '../../../test/support/free-port.ts';
import { startUpText } from '../../src/node/start-up-message.ts';
import { command, inFolder, OPEN_HOST, recordingLogger, urlOf, withNode } from '../support/node-fixture.ts';

const KEYS = 'keys: "https://id.example/keys"';
const ALL_INTERFACES = 'host: 0.0.0.0, advertised: "a:1"';

test.each([
  ['', []],
  ['brokers: { mqtt: { host: 0.0.0.0 } }', ['ANONYMOUS_ACCESS brokers.mqtt']],
  ['brokers: { mqtt: { host: 0.0.0.0, insecure: true } }', []],
  ['brokers: { mqtt: { host: 0.0.0.0, listeners: [{ port: 1 }] } }', []],
  [
    'brokers: { amqp: { host: "::" }, rocketmq: { host: 10.0.0.7 } }',
    ['ANONYMOUS_ACCESS brokers.amqp', 'ANONYMOUS_ACCESS brokers.rocketmq'],
  ],
  ['brokers: { amqp: { host: "::", insecure: true }, rocketmq: { host: 10.0.0.7, insecure: true } }', []],
  [
    'access: { anonymous: read }, brokers: { kafka: { listeners: [{ host: 0.0.0.0, port: 1 }] } }',
    ['ANONYMOUS_ACCESS brokers.kafka.listeners[0]'],
  ],
  ['access: { anonymous: read }, brokers: { kafka: { listeners: [{ host: 0.0.0.0, port: 1, insecure: true }] } }', []],
  ['brokers: { mqtt: { listeners: [{ port: 1, webSocket: true }] } }', ['ANONYMOUS_ACCESS brokers.mqtt.listeners[0]']],
  ['access: { anonymous: write }, admin: { host: 0.0.0.0 }', ['ANONYMOUS_ACCESS admin']],
  ['admin: { host: 0.0.0.0, insecure: true }', []],
  ['access: { anonymous: refused }, admin: { host: 0.0.0.0 }', []],
  [
    `meta: { ${ALL_INTERFACES} }, cluster: { ${ALL_INTERFACES} }`,
    ['CLUSTER_PLAINTEXT cluster', 'CLUSTER_PLAINTEXT meta'],
  ],
  [`meta: { ${ALL_INTERFACES}, insecure: true }, cluster: { ${ALL_INTERFACES}, insecure: true }`, []],
  [`access: { tokens: { ${KEYS}, issuer: i } }`, ['TOKENS_UNRESTRICTED access.tokens']],
  [`access: { tokens: { ${KEYS}, issuer: i, audience: a } }`, []],
])('check of { %s } warns of %j', (yaml, expected) =>
  inFolder(async (cwd) => {
    await writeFile(join(cwd, 'robust.yaml'), `{ ${yaml} }`);
    const { code, out, error } = await command(['check', '-c', 'robust.yaml', '--json'], { cwd });
    expect(code, error).toBe(0);
    expect(JSON.parse(out).warnings.map((warning) => warning.split(':')[0])).toEqual(expected);
  }),
);

test('a node warns in its log, its start-up message and /readyz, and stays ready', async () => {
  const port = await freePort();
  const sets = [`brokers.mqtt.host="${OPEN_HOST}"`, `meta={ host: "${OPEN_HOST}", port: ${port} }`];
  const logger = recordingLogger();
  await withNode({ sets, world: { logger, begin: { kind: 'init' } } }, async (node) => {
    const readyz = await fetch(`${urlOf(node)}/readyz`);
    const body = await readyz.text();
    expect(readyz.status, body).toBe(200);
    for (const text of [body, logger.lines.join('\n'), startUpText(node)])
      expect(text).toMatch(/ANONYMOUS_ACCESS brokers\.mqtt: .*\n.*CLUSTER_PLAINTEXT meta: /);
    expect(startUpText(node)).toMatch(new RegExp(`\n  meta +${OPEN_HOST}:${port}\n`));
  });
  // a standalone node does not open the Meta port
  await withNode({ sets: sets.slice(1) }, async (node) => expect(node.status().warnings).toEqual([]));
});

test('/readyz shows only codes to clients that may not describe the cluster', () =>
  withNode({ sets: [`access={ anonymous: refused, adminPassword: secret, tokens: { ${KEYS} } }`] }, async (node) => {
    const readyz = (path, login) =>
      fetch(`${urlOf(node)}${path}`, { headers: login && { authorization: `Basic ${btoa(login)}` } });
    expect(await (await readyz('/readyz')).text()).toBe(
      'ok\nwarning: TOKENS_UNRESTRICTED node: log in for details, or see the log\n',
    );
    for (const login of [undefined, 'admin:wrong'])
      expect(await (await readyz('/readyz?verbose', login)).json()).toMatchObject({
        ready: true,
        listeners: [],
        engines: [],
        loops: [],
        warnings: [{ code: 'TOKENS_UNRESTRICTED', where: 'node' }],
      });
    expect(await (await readyz('/readyz?verbose', 'admin:secret')).json()).toMatchObject({
      listeners: node.listeners(),
      warnings: [{ code: 'TOKENS_UNRESTRICTED', where: 'access.tokens' }],
    });
  }));

test('a stored rule that can never match is reported until it is deleted', async () => {
  const rule = { effect: 'deny', user: 'bob', host: 'localhost', operation: 'read', resource: 'topic', name: 't' };
  const logger = recordingLogger();
  let meta: Meta;
  const wrapMeta = (opened) => (meta = opened);
  await withNode({ world: { logger, wrapMeta } }, async (node) => {
    // store the rule as an earlier release would
    const rows = await FollowedRows.open({
      meta,
      clock: systemClock,
      random: systemRandom,
      logger: silentLogger,
      prefix: RULE_PREFIX,
      codec: ruleCodec,
      changed: () => {},
    });
    await rows.change(ruleKey(rule), () => rule);
    await rows.close();
    const readyz = async () => (await fetch(`${urlOf(node)}/readyz`)).text();
    await expect.poll(readyz).toMatch(/^ok\nwarning: RULE_INVALID access: stored rules that can never match: 1\./);
    expect(logger.lines).toContain('a stored access rule can never match');
    expect((await command(['acl', 'ls'], { node })).error).toBe(
      'warning: "deny bob read topic t" can never match: the host "localhost" matches no client\n',
    );
    await command('acl delete deny bob read topic t --host localhost'.split(' '), { node });
    await expect.poll(readyz).toBe('ok\n');
  });
});
