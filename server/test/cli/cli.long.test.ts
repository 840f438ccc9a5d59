import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { allCommands } from '../../src/cli/commands.ts';
import { COMMIT } from '../../src/commit.ts';
import { VERSION } from '../../src/version.ts';
import { command, inFolder, withNode } from '../support/node-fixture.ts';

test("every command's help lists its flags", async () => {
  for (const verb of await allCommands()) {
    const { code, out } = await command([...verb.name.split(' '), '--help']);
    expect(code).toBe(0);
    for (const flag of Object.keys(verb.flags)) expect(out).toContain(`--${flag}`);
  }
});

test('on a terminal, the help fits one screen and leads to every command', async () => {
  const help = async (...words) => (await command(words, { isTerminal: true })).out;
  const screen = await help('--help');
  expect(screen).toMatch(/^(.{0,80}\n){1,23}$/);
  const listed = screen.match(/(?<=^ {2})[a-z]+(, [a-z]+)*/gm).flatMap((line) => line.split(', '));
  const names = (await allCommands()).map(({ name }) => name);
  expect(new Set(listed)).toEqual(new Set(names.map((name) => name.split(' ')[0])));
  for (const name of names) expect(await help(name.split(' ')[0], '--help')).toContain(` ${name} `);
  expect(await help('help', 'topic', 'create')).toContain('--shards');
});

test('in a pipe or with --all, the help lists every command', async () => {
  const { out } = await command(['--help']);
  for (const { name } of await allCommands()) expect(out).toContain(`\n  ${name}  `);
  expect((await command(['--help', '--all'], { isTerminal: true })).out).toBe(out);
});

test('the manual page and each completion script list every command and flag', async () => {
  const texts = await Promise.all(
    [['man'], ['completion', 'bash'], ['completion', 'zsh'], ['completion', 'fish']].map((words) => command(words)),
  );
  for (const { out } of texts)
    for (const { name, flags } of await allCommands())
      for (const word of [...name.split(' '), ...Object.keys(flags)])
        expect(out).toContain(word.replaceAll('-', out.startsWith('.TH') ? '\\-' : '-'));
});

test('the systemd unit starts this installation with the given configuration', async () => {
  const env = { ROBUST_SERVER_COMMAND: 'bin/robust-server' };
  const { out } = await command(['systemd', '-c', 'my node.yaml', '--set', 'node.id=7'], { cwd: '/opt/mq', env });
  expect(out).toContain(
    'ExecStart=/opt/mq/bin/robust-server start --config "/opt/mq/my node.yaml" --data /var/lib/robustmq --set node.id=7\n',
  );
  // systemd-analyze verify rejects a unit that refers to a manual page that is not installed
  expect(out).not.toContain('man:');
});

test.each([
  ['an unknown shell', ['completion', 'zhs'], 2, /no completion for "zhs"\. Did you mean zsh\?/],
  ['an unknown command', ['strat'], 2, /unknown command "strat"\. Did you mean start\?/],
  ['an unknown subcommand', ['topic', 'crate', 'x'], 2, /Did you mean topic create\?/],
  ['an unknown flag', ['status', '--jsno'], 2, /status has no flag --jsno\. Did you mean --json\?/],
  ['a missing argument', ['topic', 'create'], 2, /topic create needs TOPIC/],
  ['an extra argument', ['status', 'x'], 2, /got an unexpected argument \(argument 2\)\. It takes only flags/],
  ['a flag without its value', ['start', '--data'], 2, /--data needs a value: --data DIR/],
  ['a flag given twice', ['start', '--data', 'a', '--data=b'], 2, /--data is given twice/],
  ['a value for a flag that takes none', ['status', '--json=1'], 2, /--json takes no value/],
  ['an invalid setting', ['check', '--set', 'admin.port=x'], 3, /^CONFIG_TYPE --set admin.port: /],
  ['a missing file', ['check', '-c', 'gone.yaml'], 3, /^CONFIG_NOT_FOUND .*gone.yaml/],
  [
    'a missing plug-in',
    ['check', '--set', 'engines.x.use=gone'],
    3,
    /^PLUGIN_NOT_FOUND: --set engines.x.use: engines.x.use: there is no engine/,
  ],
  ['an unreachable node', ['status', '--admin', 'http://127.0.0.1:1'], 4, /^ADMIN_UNREACHABLE: cannot reach a node/],
  [
    'an invalid address',
    ['status', '--admin', 'nonsense'],
    2,
    /^USAGE: nonsense is not an http:\/\/ or https:\/\/ URL/,
  ],
  ['an invalid duration', ['topic', 'create', 'x', '--retention', 'soon'], 2, /--retention can't be "soon"/],
  ['an ambiguous unit', ['topic', 'create', 'x', '--retention', '1M'], 2, /"1M"\. Use a duration such as 7d/],
  [
    'a setting that cannot be reset',
    ['topic', 'alter', 'x', '--reset', 'bla'],
    2,
    /"bla"\. Use one of .*retention\.ms/,
  ],
  ['an unknown code', ['explain', 'DISK_FUL'], 2, /Did you mean DISK_FULL\?/],
])('%s: exit code and message', async (_, words, code, message) => {
  const result = await command(words);
  expect(result.error).toMatch(message);
  expect(result.code).toBe(code);
});

test('with --json an error is one line of JSON', async () => {
  const { error } = await command(['check', '--json', '--set', 'admin.prot=1']);
  expect(JSON.parse(error)).toMatchObject({ code: 'CONFIG_UNKNOWN_KEY', issues: [{ path: 'admin.prot' }] });
});

test('config init writes a file of at most 12 lines that check accepts, and never overwrites one', () =>
  inFolder(async (cwd) => {
    expect((await command(['config', 'init'], { cwd })).code).toBe(0);
    expect((await readFile(join(cwd, 'robust.yaml'), 'utf8')).trim().split('\n').length).toBeLessThanOrEqual(12);
    expect(await readFile(join(cwd, 'robust.yaml'), 'utf8')).not.toMatch(/^defaults:.*retention/m);
    expect(await command(['check', '-c', 'robust.yaml'], { cwd })).toMatchObject({ code: 0, error: '' });
    expect(await command(['config', 'init'], { cwd })).toMatchObject({ code: 1 });
  }));

test('config print, schema and engines ls work without a node', async () => {
  expect((await command(['config', 'print', '--set', 'admin.port=7'])).out).toMatch(
    /^admin:\n {2}(host.*\n {2})?port: 7$/m,
  );
  const origins = await command(['config', 'print', '--origin', '--set', 'admin.port=7']);
  expect(origins.out).toMatch(/^admin\.port +7 +--set admin\.port$/m);
  expect(JSON.parse((await command(['config', 'schema'])).out)).toMatchObject({ title: 'RobustMQ configuration' });
  const unfinished = ['--set', 'engines.cold.use=azure'];
  expect((await command(['config', 'schema', ...unfinished])).out).toContain('"accessTier"');
  expect((await command(['check', ...unfinished])).error).toContain('engines.cold.container');
  const engines = JSON.parse((await command(['engines', 'ls', '--json'])).out);
  expect(engines).toContainEqual(
    expect.objectContaining({ engine: 'memory', durability: 'none', instances: ['memory'] }),
  );
});

test('config print masks secrets, including with --origin', async () => {
  const set = (value: string): string[] => ['--set', `engines.cold.${value}`];
  const words = ['config', 'print', ...set('use=s3'), ...set('bucket=archive'), ...set('accessKeyId=me')];
  for (const shape of [[], ['--origin'], ['--json'], ['--json', '--origin']]) {
    const passwordArgs = ['--set', 'access.adminPassword=hush'];
    const { out, code } = await command([...words, ...set('secretAccessKey=hush=hush'), ...passwordArgs, ...shape]);
    expect(code).toBe(0);
    expect(out).toContain('********');
    expect(out).toContain('archive');
    expect(out).not.toContain('hush');
  }
});

test('topic get shows the newest record of a key, or says why there is none', () =>
  withNode({}, async (node) => {
    const run = (...words: string[]): Promise<{ code: number; out: string; error: string }> => command(words, { node });
    await run('topic', 'create', 'settings', '--shards', '3', '--cleanup', 'compact');
    for (const [key, value] of [
      ['a/b c', 'old'],
      ['other', 'x'],
      ['a/b c', 'new'],
    ] as const)
      await run('pub', 'settings', value, '--key', key);
    expect((await run('topic', 'get', 'settings', 'a/b c')).out).toBe('new\n');
    await run('pub', 'settings', 'newer', '--key', 'a/b c');
    const record = JSON.parse((await run('topic', 'get', 'settings', 'YS9iIGM=', '--base64', '--json')).out);
    expect(record).toMatchObject({ key: 'a/b c', value: 'newer', offset: expect.any(Number) });
    const unknown = await run('topic', 'get', 'settings', 'a');
    expect([unknown.code, unknown.error]).toEqual([1, expect.stringMatching(/^KEY_UNKNOWN/)]);
    await run('pub', 'plain', 'x', '--key', 'a');
    expect((await run('topic', 'get', 'plain', 'a')).error).toMatch(/^NOT_COMPACTED.*robust-server sub plain/s);
    expect((await run('topic', 'get', 'nowhere', 'a')).error).toMatch(/^TOPIC_UNKNOWN/);
    expect((await run('topic', 'get', 'settings', '$', '--base64')).error).toMatch(/^REQUEST_INVALID/);
  }));

test('the topic and record commands work on a running node', () =>
  withNode({}, async (node) => {
    const run = (...words: string[]): Promise<{ code: number; out: string; error: string }> => command(words, { node });
    expect((await run('topic', 'ls')).out).toMatch(/^No topics yet/);
    expect((await run('topic', 'create', 'orders', '--shards', '3', '--retention', '2d')).out).toBe(
      'Topic orders created: 3 shards on engine local.\n',
    );
    expect((await run('topic', 'create', 'orders')).error).toMatch(/^TOPIC_EXISTS/);
    expect((await run('pub', 'orders', 'hi', '--key', 'a', '--header', 'x=y')).out).toBe(
      'Published 1 record to orders.\n',
    );
    const many = Array.from({ length: 1200 }, (_, i) => `${i}\n`).join('');
    expect((await command(['pub', 'orders', '--shard', '0'], { node, stdin: many })).out).toBe(
      'Published 1200 records to orders.\n',
    );
    const read = await run('sub', 'orders', '--shard', '0', '--from', 'start', '--no-follow');
    expect(read.out).toBe(many);
    const all = (await run('sub', 'orders', '--from', 'start', '--no-follow', '--json')).out.trim().split('\n');
    expect(all).toHaveLength(1201);
    expect((await run('sub', 'orders', '--from', 'start', '-n', '5', '--shard', '0')).out).toBe('0\n1\n2\n3\n4\n');
    expect((await run('topic', 'alter', 'orders', '--shards', '4')).out).toBe(
      'Topic orders altered: 4 shards on engine local.\n',
    );
    expect((await run('topic', 'alter', 'orders', '--shards', '3')).error).toMatch(
      /^TOPIC_INVALID: the topic has 4 shards, and the number can only be increased/,
    );
    const weaker = await run('topic', 'alter', 'orders', '--engine', 'memory');
    expect(weaker.error).toMatch(/^WEAKER_DURABILITY/);
    expect((await run('topic', 'alter', 'orders', '--engine', 'memory', '--allow-weaker-durability')).code).toBe(0);
    expect((await run('topic', 'alter', 'orders', '--reset', 'retention.ms', '--dry-run')).code).toBe(0);
    const described = await run('topic', 'describe', 'orders');
    expect(described.out).toMatch(/^engine +memory +topic$/m);
    expect(described.out).toMatch(/^retention\.ms +2d +topic$/m);
    expect(JSON.parse((await run('topic', 'ls', '--json')).out)).toMatchObject([{ name: 'orders', shardCount: 4 }]);
    expect((await run('topic', 'recover', 'orders')).error).toMatch(
      /^USAGE: topic recover permanently abandons data\. Confirm with --accept-loss/,
    );
    expect((await run('topic', 'recover', 'orders', '--accept-loss')).out).toBe('No records were lost.\n');
    expect((await run('topic', 'delete', 'orders')).code).toBe(0);
    expect((await run('topic', 'describe', 'orders')).error).toMatch(/^TOPIC_UNKNOWN/);
    expect(JSON.parse((await run('status', '--json')).out)).toMatchObject({ ready: true });
    expect((await run('status')).out).toMatch(/^ready, version /);
  }));

test('--version prints the bare version, and --commit adds the commit', async () => {
  expect((await command(['--version'])).out).toBe(`${VERSION}\n`);
  const suffix = COMMIT === undefined ? '' : `+${COMMIT.slice(0, 8)}`;
  expect((await command(['--version', '--commit'])).out).toBe(`${VERSION}${suffix}\n`);
});

test('sub waits for new records, and exits with 0 on Ctrl-C', () =>
  withNode({}, async (node) => {
    await command(['pub', 't', 'first'], { node });
    const stop = new AbortController();
    const reading = command(['sub', 't', '--from', 'start', '-n', '2'], { node, signal: stop.signal });
    await command(['pub', 't', 'second'], { node });
    expect(await reading).toMatchObject({ code: 0, out: 'first\nsecond\n' });
    const waiting = command(['sub', 't', '--from', 'end'], { node, signal: stop.signal });
    await command(['status'], { node });
    stop.abort();
    expect((await waiting).code).toBe(0);
  }));

test('a missing password file is a usage error that names the file', async () => {
  const { code, error } = await command(['user', 'add', 'ann', '--password-file', 'no-such-file']);
  expect(code).toBe(2);
  expect(error).toContain("no-such-file can't be read: ENOENT");
});
