// Tests the packed packages as outside users would: `node tools/release/try-packed.ts DIRECTORY_OF_TARBALLS [--short]
// [VERSION...]`. For each Node version, it installs the tarballs with npm into an empty folder outside the workspace,
// and runs the JavaScript and TypeScript programs of test/packaging/packed/user there.
import { execFileSync, spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, dirname, join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { type S3Server, startMinio } from '../../test/support/servers/s3-server.ts';
import { npmInstall } from './npm-install.ts';
import { tryAsAuthor } from './try-author.ts';

interface Step {
  readonly promise: string;
  readonly commands: readonly (readonly string[])[];
}

const ROOT = join(import.meta.dirname, '../..');
// `--short` tests only the oldest supported Node version
const { values, positionals } = parseArgs({ options: { short: { type: 'boolean' } }, allowPositionals: true });
const [directory = 'packed', ...versions] = positionals;
const isShort = values.short === true;
const newest = isShort ? [] : [process.versions.node];
const tarballs = resolve(directory);
const files = readdirSync(tarballs).filter((name) => name.endsWith('.tgz'));
if (files.length === 0) throw new Error(`no tarballs in ${tarballs}: run npm run pack first`);
// our own manifest
const { devDependencies, overrides } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')) as {
  readonly devDependencies: Readonly<Record<string, string>>;
  readonly overrides: Readonly<Record<string, string>>;
};
const { engines } = JSON.parse(readFileSync(join(ROOT, 'core/package.json'), 'utf8'));
const OLDEST_NODE = `${engines.node.slice('>='.length)}.0.0`;

/** The strict compiler settings of a careful user. */
const TSCONFIG = {
  compilerOptions: {
    strict: true,
    skipLibCheck: false,
    exactOptionalPropertyTypes: true,
    noUncheckedIndexedAccess: true,
    module: 'nodenext',
    moduleResolution: 'nodenext',
    target: 'es2023',
    types: ['node'],
    declaration: true,
    outDir: 'dist',
  },
  include: ['*.ts'],
};

let failures = 0;
const nodeVersions = versions.length > 0 ? versions : [OLDEST_NODE, ...newest];
const minio = await startMinio();
try {
  for (const version of nodeVersions) failures += tryOn(version, await newBucket(minio, `node-${version}`));
} finally {
  await minio.stop();
}
process.exitCode = failures === 0 ? 0 : 1;

/** @returns the settings of an S3 engine */
async function newBucket(server: S3Server, name: string): Promise<object> {
  const bucket = name.replaceAll('.', '-');
  await server.createBucket(bucket);
  const { endpoint, region, accessKeyId, secretAccessKey } = server;
  return { bucket, endpoint, region, accessKeyId, secretAccessKey };
}

function tryOn(version: string, bucket: object): number {
  const home = mkdtempSync(join(tmpdir(), `robust-packed-${version}-`));
  try {
    const user = join(home, 'user');
    const PATH = `${dirname(nodeOf(version, home))}${delimiter}${process.env.PATH}`;
    const env = { ...process.env, PATH, ROBUST_TEST_BUCKET: JSON.stringify(bucket) };
    const began = performance.now();
    install(user, env, version);
    const results = [
      ...steps(user).map((step) => succeeds(step, user, env)),
      // run only once, because it takes as long as everything else
      ...(version === nodeVersions.at(-1) ? tryAsAuthor({ folder: join(home, 'author'), tarballs, env, isShort }) : []),
    ];
    const failed = results.filter((result) => !result).length;
    const seconds = Math.round((performance.now() - began) / 1000);
    console.log(`packed on Node ${version}: passed ${results.length - failed}, ${seconds} s, failed ${failed}`);
    return failed;
  } finally {
    rmSync(home, { recursive: true, maxRetries: 3 });
  }
}

/** Returns the running Node if it has this version. Otherwise installs that version from npm. */
function nodeOf(version: string, home: string): string {
  if (`${process.versions.node}.`.startsWith(`${version}.`)) return process.execPath;
  const folder = join(home, 'node');
  mkdirSync(folder);
  writeFileSync(join(folder, 'package.json'), '{ "private": true }');
  npmInstall(folder, process.env, [`node@${version}`]);
  return join(folder, 'node_modules/node/bin/node');
}

function install(user: string, env: NodeJS.ProcessEnv, nodeVersion: string): void {
  cpSync(join(ROOT, 'test/packaging/packed/user'), user, { recursive: true });
  writeFileSync(join(user, 'package.json'), '{ "private": true, "type": "module" }');
  writeFileSync(join(user, 'entries.ts'), everyEntry());
  writeFileSync(join(user, 'tsconfig.json'), JSON.stringify(TSCONFIG, undefined, 2));
  const tools = [`typescript@${devDependencies.typescript}`, `@types/node@${Number.parseInt(nodeVersion, 10)}`];
  console.log(`\ninstalling ${files.length} packages into an empty folder`);
  npmInstall(user, env, [...files.map((name) => join(tarballs, name)), ...tools, 'typescript-5@npm:typescript@5.9']);
  mkdirSync(join(user, 'node_modules/robust-engine-third'));
  writeFileSync(
    join(user, 'node_modules/robust-engine-third/package.json'),
    '{ "name": "robust-engine-third", "version": "1.0.0", "type": "module", "exports": "./engine.js" }',
  );
}

/** Generates a module that re-exports the types of every entry point of every package. */
function everyEntry(): string {
  return files
    .map((file) => execFileSync('tar', ['xzOf', join(tarballs, file), 'package/package.json'], { encoding: 'utf8' }))
    .map((text) => JSON.parse(text) as { readonly name: string; readonly exports?: Readonly<Record<string, unknown>> })
    .flatMap(({ name, exports = {} }) => Object.keys(exports).map((key) => `${name}${key.slice(1)}`))
    .filter((specifier) => !specifier.endsWith('/package.json'))
    .map((specifier, i) => `export type * as e${i} from '${specifier}';\n`)
    .join('');
}

function steps(user: string): readonly Step[] {
  const third = join(user, 'node_modules/robust-engine-third');
  return [
    { promise: 'every entry can be imported, and nothing else', commands: [['node', 'entries.mjs']] },
    {
      promise: 'the types of every entry hold with strict, nodenext and skipLibCheck false, in TypeScript 7 and 5.9',
      commands: [
        ['node', 'node_modules/typescript-5/bin/tsc', '-p', '.', '--noEmit'],
        ['node', 'node_modules/typescript/bin/tsc', '-p', '.'],
      ],
    },
    {
      promise: 'a CommonJS program in TypeScript 5.9 runs the test broker',
      commands: [
        'node node_modules/typescript-5/bin/tsc --strict --module commonjs --target es2022 commonjs.cts'.split(' '),
        ['node', '--no-experimental-require-module', 'commonjs.cjs'],
      ],
    },
    { promise: 'a program in TypeScript runs a node and the suite', commands: [['node', 'dist/use.js']] },
    { promise: 'the suite passes a packed engine under node:test', commands: [['node', '--test', 'suite.mjs']] },
    {
      promise: 'the server starts, and keeps topics on its own engine and on one written in TypeScript',
      commands: [
        ['cp', 'dist/engine.js', third],
        ['node', 'server.mjs'],
      ],
    },
    { promise: 'a snapshot is taken and restored, and a copy takes over', commands: [['node', 'recovery.mjs']] },
    {
      promise: 'no library that the repository overrides is installed',
      commands: [['node', 'overrides.mjs', ...Object.keys(overrides)]],
    },
  ];
}

function succeeds({ promise, commands }: Step, cwd: string, env: NodeJS.ProcessEnv): boolean {
  const began = performance.now();
  for (const [command = '', ...args] of commands) {
    const { status, error, stdout, stderr } = spawnSync(command, args, {
      cwd,
      env,
      encoding: 'utf8',
      timeout: 180_000,
    });
    if (status === 0) continue;
    console.log(`not ok ${promise}\n${[command, ...args].join(' ')}: ${error?.message ?? status}\n${stdout}${stderr}`);
    return false;
  }
  console.log(`ok     ${promise} (${Math.round((performance.now() - began) / 1000)} s)`);
  return true;
}
