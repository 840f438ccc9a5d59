// Installs the root package as users do. The programs in user/ run in the user's folder, and print "ok" at their end.
import { execFileSync } from 'node:child_process';
import { cpSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { ROOT } from '../../../tools/docs/docs.ts';
import { freePort } from '../../support/free-port.ts';
import { accountSettings, startAzurite } from '../../support/servers/azurite.ts';
import { startMinio } from '../../support/servers/s3-server.ts';
import { Project } from './project.ts';
import { followEngineGuide, followReadme } from './readme.ts';

const MAX_INSTALL_MB = 100;
const OK = 'ok\n';
const NPX = 'npx --no-install robust-server';
const NO_PNP = 'yarn config set nodeLinker node-modules';
const home = mkdtempSync(join(tmpdir(), 'robust-installs-'));
const { version, exports, devDependencies } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'));
const tarball = process.env.ROBUST_TEST_TARBALL ?? join(home, `robustmq-${version}.tgz`);

beforeAll(() => {
  if (tarball.startsWith(home)) execFileSync('npm', ['pack', '--pack-destination', home], { cwd: ROOT });
});
afterAll(() => rmSync(home, { recursive: true }));

describe('with npm 11 on Node 26, without install scripts', () => {
  const project = new Project(mkdtempSync(join(home, 'user-')), 'npm-11', 26).withPrograms();
  beforeAll(async () => void (await project.run(`npm install --ignore-scripts ${tarball}`)));

  test(`the install takes at most ${MAX_INSTALL_MB} MB of disk`, async () => {
    const megabytes = (Number.parseInt(await project.run('du -sk node_modules'), 10) * 1024) / 1e6;
    console.log(`installed: ${megabytes.toFixed(1)} MB`);
    expect(megabytes).toBeLessThanOrEqual(MAX_INSTALL_MB);
  });

  test('the bundled libraries have their licenses', async () => {
    const output = await project.run('cat node_modules/robustmq/built/THIRD-PARTY.md');
    for (const text of ['## @aws-sdk/client-s3', '## @azure/identity', '## minio', 'Amazon.com'])
      expect(output).toContain(text);
  });

  test('every entry point exports the same names as its source', async () => {
    const names: Record<string, string[]> = JSON.parse(await project.run('node entries.mjs --aliases'));
    expect(Object.keys(names)).toContain('core/engine');
    for (const [entry, found] of Object.entries(names))
      expect(found, entry).toEqual(Object.keys(await import(`@robustmq/${entry}`)).toSorted());
  });

  test('worker threads, lazily loaded libraries and an installed engine work', async () => {
    expect(await project.run('node features.mjs', { META_PORT: `${await freePort()}` })).toBe(OK);
  });

  test('the bundled SDKs store records in MinIO and Azurite, and fetch credentials', async () => {
    const minio = await startMinio();
    onTestFinished(() => minio.stop());
    const azurite = await startAzurite();
    onTestFinished(() => azurite.stop());
    const { endpoint, accessKeyId, secretAccessKey } = minio;
    const STORES = JSON.stringify({ endpoint, accessKeyId, secretAccessKey, azure: accountSettings(azurite) });
    expect(
      await project.run('node clouds.mjs', { STORES, CERTIFICATES: join(ROOT, 'test/support/certificates') }),
    ).toBe(OK);
  });

  test("the README's uses work", () => followReadme(project));

  test('npx finds the server by the name of the package', async () => {
    expect(await project.run(`npx --no-install robustmq@${version} --version`)).toContain(version);
  });

  test('after another install and npm ci, the types of every entry point hold under both names', async () => {
    await project.run(`npm install --ignore-scripts @types/node@${devDependencies['@types/node']}`);
    await project.run('npm ci --ignore-scripts && node entries.mjs --aliases');
    const entries = Object.keys(exports).filter((key) => /^\.\/[\w/-]+$/.test(key));
    const aliases = entries.filter((key) => key !== './testing').map((key) => `@robustmq${key.slice(1)}`);
    const specifiers = ['robustmq', ...entries.map((key) => `robustmq${key.slice(1)}`), ...aliases];
    project.write('types.ts', specifiers.map((name, i) => `export type * as e${i} from '${name}';`).join('\n'));
    const flags = '--noEmit --strict --skipLibCheck false --module nodenext --target es2023 --types node';
    expect(await project.run(`${join(ROOT, 'node_modules/.bin/tsc')} ${flags} types.ts`)).toBe('');
  });

  test("the test broker's types resolve in TypeScript 5 with module: commonjs", async () => {
    await project.run(`npm install --ignore-scripts typescript@5.9 @types/node@${devDependencies['@types/node']}`);
    project.write('commonjs.ts', "export { startBroker, type TestBroker } from 'robustmq/testing';");
    expect(await project.run('npx tsc --noEmit --strict --module commonjs --target es2022 commonjs.ts')).toBe('');
  });
});

test.each([
  ['npm-11', 26, 'npm install --ignore-scripts ', NPX, 'node entries.mjs --aliases'],
  ['npm-12', 26, 'npm install ', NPX, 'node entries.mjs --aliases'],
  ['pnpm-10', 26, 'pnpm add ', 'pnpm exec robust-server', 'node entries.mjs'],
  ['pnpm-11', 26, 'pnpm add --ignore-scripts ', 'pnpm exec robust-server', 'node entries.mjs'],
  ['yarn-1', 26, 'yarn add ', 'yarn --silent robust-server', 'node entries.mjs --aliases'],
  ['yarn-4', 26, 'yarn add robustmq@', 'yarn robust-server', 'yarn node entries.mjs'],
  ['yarn-4', 26, `${NO_PNP} && yarn add robustmq@`, 'yarn robust-server', 'node entries.mjs --aliases'],
] as const)('%s on Node %i installs the tarball, and runs a node', async (manager, node, install, command, program) => {
  const project = newProject(manager, node).withPrograms();
  await project.run(install + tarball);
  expect(await project.run(`node command.mjs ${command}`)).toBe(OK);
  expect(await project.run(program)).toContain('"startNode"');
  const check = command.replace('robust-server', 'robust-conformance');
  project.write('engine.js', "export { default } from 'robustmq/engine-memory';");
  expect(await project.run(`${check} ./engine.js --only SHARD-070`)).toMatch(/All MUST.* passed|No MUST.* failed/);
});

test('an author with npm-10 on Node 20 generates an engine, runs the whole suite, and installs the engine', async () => {
  const project = newProject('npm-10', 20).withPrograms();
  await project.run(`npm install ${tarball}`);
  await followEngineGuide(project, '');
});

test('npm-10 on Node 20 brings Node 26, and an import on Node 20 names the version that it needs', async () => {
  const project = newProject('npm-10', 20).withPrograms();
  await project.run(`npm install ${tarball}`);
  expect(await project.run('node command.mjs node_modules/.bin/robust-server')).toBe(OK);
  expect(await project.run('npx --no-install node entries.mjs --aliases')).toContain('"startNode"');
  await project.run('node old-node.mjs');
});

test.each([
  ['npm-10', 20],
  ['npm-12', 22],
] as const)("the README's commands work in a clone with %s on Node %i", async (manager, node) => {
  const project = newProject(manager, node);
  copyWorkingTree(project.folder);
  await project.run('npm ci');
  const program = `node ${join(import.meta.dirname, 'user/command.mjs')} bin/robust-server`;
  expect(await project.run(program, { START_COMMAND: 'npm --silent start --' })).toBe(OK);
  expect(await project.run('npm test -- test/packaging/launcher.long.test.ts')).toContain('passed');
});

test.each([
  ['npm-12', 26, '--allow-git=root'],
  ['npm-11', 20, ''],
] as const)('a git URL installs with %s on Node %i', async (manager, node, option) => {
  const project = newProject(manager, node).withPrograms();
  const repository = join(project.folder, '../repository');
  copyWorkingTree(repository);
  const commit = await project.run(`cd ${repository} && git init -q && git add --all &&
    git -c user.name=test -c user.email=test@localhost commit -qm all && git rev-parse HEAD`);
  await project.run(`npm install ${option} git+file://${repository}`);
  expect(await project.run(`node command.mjs ${NPX}`)).toBe(OK);
  expect(await project.run(`${NPX} --version --commit`)).toContain(commit.slice(0, 8));
  await followReadme(project);
  await followEngineGuide(project, '--store');
});

test.each([20, 26] as const)('the examples of robustmq/testing pass on Node %i, and leave no data', async (node) => {
  const project = newProject('npm-10', node);
  cpSync(join(ROOT, 'examples/broker-in-tests'), project.folder, { recursive: true });
  const [, manual = ''] =
    /```ts\n(.*?)```/s.exec(readFileSync(join(ROOT, 'docs/reference/features/testing.md'), 'utf8')) ?? [];
  project.write('vitest/manual.test.mts', manual);
  await project.run(`npm install --save-dev ${tarball}`);
  // npm scripts would run on the Node that the package installs
  await project.run('rm node_modules/.bin/node && mkdir temporary');
  expect(await project.run('npm exec -c "node -v"')).toContain(`v${node}.`);
  await project.run('npm test', { TMPDIR: join(project.folder, 'temporary') });
  expect(await project.run('ls temporary')).not.toContain('robustmq-test-');
});

function newProject(manager: string, node: 20 | 22 | 26): Project {
  const folder = mkdtempSync(join(home, 'user-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  return new Project(folder, manager, node);
}

/** Unlike `git clone`, this also works without `.git`, or in a checkout owned by another user. */
function copyWorkingTree(to: string): void {
  const excluded = ['.git', 'node_modules', 'dist', 'built', 'packed', 'data', '.cache'];
  cpSync(ROOT, to, { recursive: true, filter: (path) => path === ROOT || !excluded.includes(basename(path)) });
}
