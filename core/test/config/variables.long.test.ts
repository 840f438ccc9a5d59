// biome-ignore-all lint/suspicious/noTemplateCurlyInString: references as they are written in a file
import { configLines, configValues, describeIssue } from '@robustmq/core/internal/config';
import { findUnusableSettings } from '@robustmq/core/internal/settings';
import { expect, test } from 'vitest';
import { load, loadError } from './fixture.ts';

async function loadAdminPassword(written, env = {}) {
  const config = await load({ yaml: `access:\n  adminPassword: ${written}\n`, env });
  return { value: config.access.adminPassword, issues: findUnusableSettings(config).map(describeIssue) };
}

test.each([
  ['${A}', 'one'],
  ['"${A}"', 'one'],
  ["'x${A}-${A}y'", 'xone-oney'],
  ['${A:-other}', 'one'],
  ['${UNSET:-other}', 'other'],
  ['${EMPTY:-other}', 'other'],
  ['x${EMPTY:-}${UNSET:-}', 'x'],
  ['${UNSET:-${A}}', 'one'],
  ['${UNSET:-a/{key}}', 'a/{key}'],
  ['${constructor:-other}', 'other'],
  ['$${A}', '${A}'],
  ['$${any thing}', '${any thing}'],
  ['pa$$w$A${rd', 'pa$$w$A${rd'],
])('%s expands to %s', async (written, value) => {
  expect(await loadAdminPassword(written, { A: 'one', EMPTY: '' })).toEqual({ value, issues: [] });
});

test.each(['0123', 'true', 'null', 'a: b # c', '[1, 2]', '"x\nadmin: {port: 1}', '*alias', '${A}', '$& $1', ' x '])(
  'the value %j of a variable is text, not YAML or another reference',
  async (value) => {
    expect(await loadAdminPassword('${A}', { A: value })).toEqual({ value, issues: [] });
  },
);

test('numbers, booleans, durations and paths come from variables, in flow style too', async () => {
  const config = await load({
    yaml: `data: \${DIR}/robust
autoCreateTopics: \${AUTO}
roles: [\${ROLE}, meta]
defaults: { retention: { ms: \${KEEP:-2h} } }
brokers: { kafka: { port: \${PORT} }, mqtt: { enabled: \${AUTO}, port: \${UNSET} } }`,
    env: { DIR: '/srv', AUTO: 'false', ROLE: 'broker', PORT: '9093' },
  });
  expect(config).toMatchObject({
    data: '/srv/robust',
    roles: ['broker', 'meta'],
    policy: { autoCreate: false, defaults: { retention: { ms: 7_200_000 } } },
    brokers: [{ name: 'kafka', config: { port: 9093 } }],
  });
  expect(findUnusableSettings(config)).toEqual([]);
});

test('an unset variable keeps its text and is reported with its position', async () => {
  expect(await loadAdminPassword('${ADMIN_PASSWORD}')).toEqual({
    value: '${ADMIN_PASSWORD}',
    issues: [expect.stringMatching(/^robust.yaml:2:18: access.adminPassword: .* ADMIN_PASSWORD is not set/)],
  });
});

test('an empty variable is treated like an unset one', async () => {
  expect(await loadAdminPassword('${P}', { P: '' })).toEqual({
    value: '${P}',
    issues: [expect.stringContaining('variable P is empty')],
  });
  expect(await loadError({ yaml: 'data: ${P}/x', env: { P: '' } })).toContain('variable P is empty');
});

test('$NAME is kept literally; if that variable is set, the warning reveals neither its name nor its value', async () => {
  const yaml = 'access: { adminPassword: $hunter }';
  const config = await load({ yaml, env: { hunter: 'hunter2' } });
  expect(config.access.adminPassword).toBe('$hunter');
  expect(config.warnings).toEqual([expect.stringMatching(/^robust.yaml:1:26: access.adminPassword: .* literally/)]);
  expect(config.warnings.join()).not.toContain('hunter');
  expect(findUnusableSettings(config)).toEqual([]);
  expect((await load({ yaml })).warnings).toEqual([]);
});

test.each(['${A-x}', '${A:?x}', '${env:A}', '${ A }', '${}'])('%s keeps its text and is reported', async (written) => {
  expect(await loadAdminPassword(written, { A: 'one' })).toEqual({
    value: written,
    issues: [expect.stringContaining('in a form that is not expanded')],
  });
});

test.each(['admin: { port: ${X} }', 'data: /srv/${X}', 'log: { level: "${X}" }'])(
  'if the unexpanded text is invalid, only the unset variable is reported: %s',
  async (yaml) => {
    expect(await loadError({ yaml })).toMatch(/^CONFIG_VALUE robust.yaml:1:\d+: [a-z.]+: [^\n]* X is not set[^\n]*$/);
  },
);

test('overridden values, unused anchors, flags and the environment are not expanded', async () => {
  const config = await load({
    yaml: 'x-a: &a { port: "${PORT}" }\nx-b: ${UNSET}\nadmin: *a\nnode: { zone: "${UNSET}" }',
    env: { PORT: '1', ROBUST_ACCESS__ADMIN_PASSWORD: '${PORT}' },
    sets: ['node.zone=${PORT}'],
  });
  expect(config).toMatchObject({ admin: { port: 1 }, node: { zone: '${PORT}' }, access: { adminPassword: '${PORT}' } });
  expect(findUnusableSettings(config)).toEqual([]);
});

test('secrets from variables are not printed', async () => {
  const config = await load({
    yaml: `x-shared: &shared \${A}
access: { adminPassword: *shared, tokens: { keys: "\${URL}", issuer: "\${MY_SECRET}", audience: "\${PLAIN}" } }
brokers: { other: { enabled: false, secretKeys: { ann: "\${A}" } } }`,
    env: { A: 'hunter2', MY_SECRET: 'hunter2', URL: 'https://a:hunter2@example.com', PLAIN: 'shown' },
  });
  expect(JSON.stringify([configValues(config), configLines(config), findUnusableSettings(config)])).not.toContain(
    'hunter2',
  );
  expect(configValues(config).access).toMatchObject({ tokens: { issuer: '${MY_SECRET}', audience: 'shown' } });
});

test.each([
  'admin: { port: "${PASSWORD}" }',
  'access: [{ adminPassword: "${A}" }]',
  'data: ~${PASSWORD}',
  'access: { hook: "https://a:${A}@example.com" }',
])('secrets from variables are not quoted in errors: %s', async (yaml) => {
  expect(await loadError({ yaml, env: { A: 'hunter2', PASSWORD: 'hunter2' } })).not.toContain('hunter2');
});

test.each([
  ['ROBUST_ADMIN_PORT', 'ROBUST_ADMIN__PORT'],
  ['ROBUST_ADMN__PORT', 'ROBUST_ADMIN__PORT'],
  ['ROBUST_LOG_LEVEL', 'ROBUST_LOG__LEVEL'],
  ['ROBUST_KAFKA_PORT', 'ROBUST_BROKERS__KAFKA__PORT'],
  ['ROBUST_BROKERS_MQTT_PORT', 'ROBUST_BROKERS__MQTT__PORT'],
  ['ROBUST_ENGINES_LOCAL_DIR', 'ROBUST_ENGINES__LOCAL__DIR'],
  ['ROBUST_ADMIN_PASSWORD', 'ROBUST_ACCESS__ADMIN_PASSWORD'],
  ['ROBUST_DATA_DIR', 'ROBUST_DATA'],
  ['ROBUST_ADMIN_ULR', 'ROBUST_ADMIN_URL'],
  ['ROBUST_ADMIN__PROT', 'ROBUST_ADMIN__PORT'],
  ['ROBUST_ACCESS__ANONYMUS', 'ROBUST_ACCESS__ANONYMOUS'],
  ['ROBUST_BROKERS__KAFKA__PROT', 'ROBUST_BROKERS__KAFKA__PORT'],
  ['ROBUST_ENGINES__MEMORY__LIMIT_BYTE', 'ROBUST_ENGINES__MEMORY__LIMIT_BYTES'],
])('%s is refused with the suggestion %s', async (name, meant) => {
  expect(await loadError({ env: { [name]: '1' } })).toMatch(new RegExp(`${name}: .*Did you mean ${meant}\\?`));
});

test('a variable that resembles no setting is refused, without its value', async () => {
  const error = await loadError({ env: { ROBUST_FLAVOUR: 'hunter2' } });
  expect(error).toMatch(/ROBUST_FLAVOUR: .*Unset the variable/);
  expect(error).not.toContain('hunter2');
});

test.each(['ROBUST', 'ROBUST_ADMIN', 'ROBUST_DATA', 'ROBUST_KAFKA_0', 'ROBUST__MQ'])(
  'the variables of a Kubernetes Service or a Docker link with the prefix %s are no settings',
  async (prefix) => {
    const injected = {
      SERVICE_HOST: '10.0.0.11',
      SERVICE_PORT: '9092',
      SERVICE_PORT_ADMIN_KEY_FILE: '9644',
      PORT: 'tcp://[fd00::b]:9092',
      PORT_9092_TCP: 'tcp://10.0.0.11:9092',
      PORT_9092_TCP_PROTO: 'tcp',
      PORT_9092_TCP_PORT: '9092',
      PORT_14567_UDP_ADDR: '10.0.0.11',
      NAME: '/app/robust',
      ENV_PATH: '/bin',
      ENV_ROBUST_ADMIN__HOST: '0.0.0.0',
      ENV_ROBUST_ACCESS__ADMIN_PASSWORD_FILE: '/run/secrets/of-another-container',
    };
    const env = Object.fromEntries(Object.entries(injected).map(([name, value]) => [`${prefix}_${name}`, value]));
    const config = await load({ env });
    expect(config.warnings).toEqual([]);
    expect(configValues(config)).toEqual(configValues(await load({})));
    expect(await loadError({ env: { ...env, ROBUST_LOG_LEVEL: 'debug' } })).toContain('ROBUST_LOG__LEVEL');
  },
);

test('a variable below a section is a setting, even if it ends like that of a Service', async () => {
  expect(await loadError({ env: { ROBUST_ADMIN__OWN_SERVICE_HOST: 'a' } })).toContain('no such setting');
});

test.each([
  ['ROBUST_RACK', '[not yaml', []],
  ['ROBUST_ZONE_KEY_FILE', '/no/such/file', []],
  ['ROBUST_NODE__RACK', 'a', []],
  ['ROBUST_RACK', 'a', ['node.zone=b']],
])('%s=%s is no setting if the file refers to it, with the flags %j', async (name, value, sets) => {
  const config = await load({
    yaml: `x-zone: &zone "\${${name}}"\nnode: { zone: *zone }`,
    env: { [name]: value },
    sets,
  });
  expect(config).toMatchObject({ warnings: [], node: { zone: sets.length > 0 ? 'b' : value } });
});

test('a mistyped variable that makes the configuration invalid gets a suggestion too', async () => {
  expect(await loadError({ env: { ROBUST_BROKERS__KAFKA_PORT: '1' } })).toContain(
    'Did you mean ROBUST_BROKERS__KAFKA__PORT?',
  );
  expect(await loadError({ env: { ROBUST_ENGINES__LOCL__DIR: '/x' } })).toContain('Did you mean the instance local?');
});

test('variables used by the command line, the tools or the config file are not reported as mistyped settings', async () => {
  const names = [
    'USER',
    'PASSWORD',
    'SERVER_COMMAND',
    'CACHE',
    'TEST_WHOLE',
    'CONFORMANCE_EFFORT',
    'BENCH_LAG',
    'RACK',
  ];
  const env = Object.fromEntries(names.map((name) => [`ROBUST_${name}`, 'x']));
  const config = await load({ yaml: 'node: { zone: "${ROBUST_USER}${ROBUST_RACK}" }', env });
  expect(config).toMatchObject({ warnings: [], node: { zone: 'xx' } });
});
