import { execFileSync, spawnSync } from 'node:child_process';
import { globSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { CORE_VERSION } from '../../../core/src/runtime/version.ts';
import { condaProgram } from '../../../tools/install/install.ts';
import { publishedPackages } from '../../../tools/release/published.ts';
import { exists, linksIn } from './links.ts';

const OUT = 'packed/release';
const IMAGE = 'registry.example.com/robustmq';
const manifests = publishedPackages().map(({ manifest }) => manifest);
const env = { ...process.env, GITHUB_SERVER_URL: 'https://git.example.com', GITHUB_REPOSITORY: 'Owner/mq' };
const release = (...flags: string[]) => spawnSync('npm', ['run', 'release', '--', ...flags], { env, encoding: 'utf8' });
const run = (program: string, ...args: string[]) => execFileSync(program, args, { cwd: OUT, encoding: 'utf8' });
const manifestIn = (tarball: string) => JSON.parse(run('tar', '-xOzf', tarball, 'package/package.json'));
const nameIn = (tarball: string) => manifestIn(tarball).name;
const readme = readFileSync('README.md', 'utf8');

beforeAll(() => {
  const { status, stdout, stderr } = release('--image', IMAGE);
  expect(status, stdout + stderr).toBe(0);
});
afterAll(() => rmSync(OUT, { recursive: true, force: true }));

test('the checksums cover every other file', () => {
  const files = readdirSync(OUT).filter((file) => file !== 'SHA256SUMS');
  expect(run('sha256sum', '--check', 'SHA256SUMS')).toBe(
    files
      .toSorted()
      .map((file) => `${file}: OK\n`)
      .join(''),
  );
});

test("the workflow's patterns select each public package, and not the root tarball", () => {
  const [, patterns] = /for file in (.+); do/.exec(readFileSync('.github/workflows/release.yml', 'utf8'));
  const files = run('bash', '-c', `cd .. && realpath ${patterns}`).trim().split('\n');
  expect(files.map(nameIn).toSorted()).toEqual(manifests.map(({ name }) => name).toSorted());
  expect(nameIn(`robustmq-${CORE_VERSION}.tgz`)).toBe('robustmq');
});

test("the chart runs the release's image", () => {
  const objects = run(condaProgram('helm'), 'template', 'mq', `chart-robustmq-${CORE_VERSION}.tgz`);
  expect(objects).toContain(`${IMAGE}:${CORE_VERSION}`);
});

test('the list has direct, indirect and Go dependencies, and no development tools', () => {
  const table = readFileSync(`${OUT}/dependencies.tsv`, 'utf8');
  for (const [name, version] of manifests.flatMap(({ dependencies = {} }) => Object.entries(dependencies)))
    if (!name.startsWith('@robustmq/')) expect(table).toContain(`npm\t${name}\t${version}\t`);
  expect(table).toMatch(/^npm\tfind-my-way\t[\d.]+\tMIT$/m);
  expect(table).toMatch(/^go\tgo\.etcd\.io\/raft\/v3\tv3/m);
  expect(table).not.toMatch(/\t(vitest|kafkajs|@robustmq\/core)\t/);
});

test("a package names the workflow's repository", () => {
  expect(manifestIn(`robustmq-core-${CORE_VERSION}.tgz`).repository.url).toBe(
    'git+https://git.example.com/Owner/mq.git',
  );
});

test("the image's files have only the listed libraries, include Node's license, and run a server", () => {
  const context = mkdtempSync(join(tmpdir(), 'robust-image-'));
  onTestFinished(() => rmSync(context, { recursive: true }));
  execFileSync('node', ['tools/release/image-context.ts', context]);
  const cwd = join(context, 'app');
  const table = readFileSync(`${OUT}/dependencies.tsv`, 'utf8');
  const installed = JSON.parse(
    execFileSync('npm', ['query', ':root *'], { cwd, encoding: 'utf8', maxBuffer: 2 ** 26 }),
  );
  const unlisted = installed.filter(({ name, version }) => !table.includes(`npm\t${name}\t${version}\t`));
  expect(unlisted.map(({ name }) => name).toSorted()).toEqual(manifests.map(({ name }) => name).toSorted());
  expect(readFileSync(join(context, 'node.LICENSE'), 'utf8')).toContain('Copyright Node.js contributors');
  const input = readFileSync('tools/release/try-image.mjs');
  execFileSync(join(context, 'node'), ['--input-type=module'], { cwd, input });
});

test('a tag of another version is refused', () => {
  expect(release('--tag', 'v0.0.1')).toMatchObject({
    status: 1,
    stderr: expect.stringContaining(`Use the tag v${CORE_VERSION}`),
  });
});

describe('the installed manual:', () => {
  // inside the repository, so that the commands find their libraries
  const project = resolve('packed/project');
  const placeOf = (name: string) => join(project, 'node_modules', name);
  const names = ['robustmq', ...manifests.map(({ name }) => name)];

  beforeAll(() => {
    for (const name of names) {
      const tarball = `${name.replace('@', '').replace('/', '-')}-${CORE_VERSION}.tgz`;
      mkdirSync(placeOf(name), { recursive: true });
      run('tar', '-xzf', tarball, '-C', placeOf(name), '--strip-components=1');
    }
    return () => rmSync(project, { recursive: true });
  });

  test.each(names)('every link and anchor in %s resolves inside the package', (name) => {
    expect(linksIn(placeOf(name)).filter(({ resolves }) => !resolves)).toEqual([]);
  });

  test("the root package's README keeps all its links, and packing leaves the repository's unchanged", () => {
    const packed = readFileSync(join(placeOf('robustmq'), 'README.md'), 'utf8');
    expect(packed.replaceAll('](built/manual/', '](')).toBe(readme);
    expect(readFileSync('README.md', 'utf8')).toBe(readme);
  });

  describe.each([
    ['robustmq', 'built/manual', 'built/server/bin/robust-server.js'],
    ['@robustmq/server', 'manual', 'bin/robust-server.js'],
  ])('%s', (name, manual, command) => {
    const folder = join(placeOf(name), manual);

    test('has every page of docs/, with links between them', () => {
      const pagesIn = (cwd: string) => globSync('docs/**/*.md', { cwd }).toSorted();
      expect(pagesIn(folder)).toEqual(pagesIn('.'));
      expect(linksIn(folder).map(({ link }) => link)).toContain('docs/README.md -> guide/1-start.md');
    });

    test.each([['--help'], ['topic --help'], ['explain'], ['explain --json']])('%s names pages that exist', (words) => {
      for (const cwd of [project, tmpdir()]) {
        const args = [join(placeOf(name), command), ...words.split(' ')];
        const output = execFileSync(process.execPath, args, { cwd, encoding: 'utf8' });
        const hints = [...output.matchAll(/([^\s"]*docs\/\S+\.md)(?:#([\w-]+))?/g)];
        expect(hints).not.toEqual([]);
        for (const [hint, path, anchor] of hints) {
          expect(resolve(cwd, path)).toContain(folder);
          expect(exists(resolve(cwd, path), anchor), hint).toBe(true);
        }
      }
    });
  });
});
