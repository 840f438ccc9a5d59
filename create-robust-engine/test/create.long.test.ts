import { execFileSync } from 'node:child_process';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { loadSubject, prove } from '@robustmq/conformance';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { ROOT } from '../../test/support/root.ts';
import { main } from '../src/index.ts';

let folder = '';
let output: string[] = [];
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'robust-create-'));
  output = [];
  for (const stream of ['log', 'error'] as const)
    vi.spyOn(console, stream).mockImplementation((text: string) => void output.push(text));
});
afterEach(() => {
  vi.restoreAllMocks();
  rmSync(folder, { recursive: true });
});

describe('create-robust-engine', { timeout: 120_000 }, () => {
  it('creates a complete package with the requested name', () => {
    expect(main(['ring-buffer'], folder)).toBe(0);
    const packageDir = join(folder, 'robust-engine-ring-buffer');
    expect(readdirSync(packageDir).toSorted()).toEqual([
      '.github',
      '.gitignore',
      'LICENSE',
      'README.md',
      'package.json',
      'src',
      'test',
      'tsconfig.build.json',
      'tsconfig.json',
    ]);
    expect(JSON.parse(readFileSync(join(packageDir, 'package.json'), 'utf8'))).toMatchObject({
      name: 'robust-engine-ring-buffer',
      keywords: expect.arrayContaining(['robust-engine']),
      exports: { '.': { types: './dist/index.d.ts', default: './dist/index.js' } },
      peerDependencies: { '@robustmq/core': expect.any(String) },
    });
    const withPlaceholders = readdirSync(packageDir, { recursive: true, withFileTypes: true })
      .filter((entry) => entry.isFile())
      .filter((entry) => /my-engine|MyEngine/.test(readFileSync(join(entry.parentPath, entry.name), 'utf8')));
    expect(withPlaceholders).toEqual([]);
    expect(output.join('\n')).toContain('cd robust-engine-ring-buffer\n  npm install\n  npm run conformance');
  });

  it.each(['log', 'key-value', 'object-store'])('--kind %s type-checks, builds and passes checks', async (kind) => {
    expect(main(['robust-engine-x2', '--kind', kind, '--dir', 'mine'], folder)).toBe(0);
    const packageDir = join(folder, 'mine');
    symlinkSync(join(ROOT, 'node_modules'), join(packageDir, 'node_modules'));
    const tsc = join(ROOT, 'node_modules/.bin/tsc');
    for (const project of ['tsconfig.json', 'tsconfig.build.json'])
      execFileSync(process.execPath, [tsc, '-p', project], { cwd: packageDir, stdio: 'inherit' });
    for (const file of ['.github/workflows/ci.yml', 'test/container.ts', 'test/conformance.test.ts'])
      expect(existsSync(join(packageDir, file)), file).toBe(true);
    const config = kind === 'object-store' ? join(folder, 'settings.json') : undefined;
    if (config) writeFileSync(config, JSON.stringify({ dir: join(folder, 'objects'), flushIntervalMs: 5 }));
    const subject = await loadSubject('.', { cwd: packageDir, config });
    expect(subject.definition.store?.kind ?? 'log').toBe(kind);
    expect(subject.source).toContain('dist/index.js');
    expect(subject.definition.name).toBe('x2');
    // only a sample of the checks; `npm run conformance` runs them all
    const archiveChecks = kind === 'object-store' ? ['SHARD-292'] : [];
    const proof = await prove(subject, {
      only: [...archiveChecks, 'SHARD-001', 'SHARD-021', 'SHARD-043', 'SHARD-060', 'SHARD-103'],
    });
    expect(proof.cards.flatMap(({ failed }) => failed)).toEqual([]);
    expect(proof.cards.flatMap(({ notClaimed }) => notClaimed)).toEqual([]);
  });

  it('uses local tarballs when there is no registry', () => {
    for (const name of ['robustmq-core-0.1.0.tgz', 'robustmq-conformance-0.1.0.tgz'])
      writeFileSync(join(folder, name), '');
    expect(main(['abc', '--packages', '.'], folder)).toBe(0);
    const manifest = JSON.parse(readFileSync(join(folder, 'robust-engine-abc/package.json'), 'utf8'));
    expect(manifest.devDependencies['@robustmq/core']).toBe(`file:${join(folder, 'robustmq-core-0.1.0.tgz')}`);
  });

  it.each([
    ['key-value', 'engine-key-value'],
    ['object-store', 'engine-objects'],
  ])('--kind %s takes %s from a tarball, but publishes a version range', (kind, library) => {
    const tarball = (name: string): string => join(folder, `robustmq-${name}-0.1.1.tgz`);
    const args = ['abc', '--kind', kind, '--packages', '.'];
    for (const name of ['core', 'conformance']) writeFileSync(tarball(name), '');
    expect(main(args, folder)).toBe(2);
    expect(output.join()).toContain(`there is no tarball of @robustmq/${library}`);
    writeFileSync(tarball(library), '');
    expect(main(args, folder)).toBe(0);
    const manifest = JSON.parse(readFileSync(join(folder, 'robust-engine-abc/package.json'), 'utf8'));
    expect(manifest.devDependencies[`@robustmq/${library}`]).toBe(`file:${tarball(library)}`);
    expect(manifest.dependencies[`@robustmq/${library}`]).toMatch(/^\^/);
  });

  it.each([
    [['abc', '--kind', 'queue'], 'Use one of: key-value, object-store, log'],
    [[], 'needs a name'],
    [['a', 'b'], 'expected one name, but 2 were given'],
    [['My_Engine'], '"My_Engine" cannot be the name'],
    [['../x'], 'cannot be the name'],
    [['local-file'], 'is the name of a built-in RobustMQ engine'],
    [['full'], 'is not empty'],
    [['abc', '--dir', 'robust-engine-full/mine.txt'], 'cannot be created'],
    [['abc', '--dir', 'robust-engine-full/mine.txt/x'], 'cannot be created'],
    [['abc', '--dir', '/proc/nowhere/x'], 'cannot be created'],
    [['abc', '--what'], "Unknown option '--what'"],
    [['abc', '--packages', 'nowhere'], 'there is no folder'],
    [['abc', '--packages', 'robust-engine-full'], 'there is no tarball of @robustmq/core'],
  ])('rejects %j with exit code 2 and one clear message, and writes nothing', (args, message) => {
    mkdirSync(join(folder, 'robust-engine-full'));
    writeFileSync(join(folder, 'robust-engine-full/mine.txt'), 'mine');
    expect(main(args, folder)).toBe(2);
    expect(output.join('\n')).toContain(message);
    expect(readdirSync(folder)).toEqual(['robust-engine-full']);
    expect(readdirSync(join(folder, 'robust-engine-full'))).toEqual(['mine.txt']);
  });
});
