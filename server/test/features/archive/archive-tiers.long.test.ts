import { readdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { silentLogger } from '@robustmq/core';
import { loadConfig } from '@robustmq/core/internal/config';
import { startNode } from '@robustmq/server';
import { expect, test } from 'vitest';
import { FIRST_PARTY_BROKERS, FIRST_PARTY_ENGINES } from '../../../src/node/plugins.ts';
import { command, inFolder } from '../../support/node-fixture.ts';

const ENGINE = join(import.meta.dirname, '../../../../core/test/archive/directory-engine.ts');
const POLL_OPTIONS = { timeout: 20_000 };

const configFor = (cwd, tier = 'cold') => `
engines:
  warm: { use: ${ENGINE}, path: ${join(cwd, 'warm')} }
  cold: { use: ${ENGINE}, path: ${join(cwd, 'cold')} }
topics:
  - { match: "a*", archive: { to: warm, after: 1ms, keepLocal: 0, tiers: [{ to: ${tier}, after: 1d }] } }
storage: { maintenanceIntervalMs: 20, manifestIntervalMs: 20, deleteGraceMs: 0 }
admin: { port: 0 }
brokers: { mqtt: { port: 0 }, kafka: { port: 0 } }
`;

const configIn = (cwd, data) =>
  loadConfig({ file: 'robust.yaml', env: {}, cwd, data, engines: FIRST_PARTY_ENGINES, brokers: FIRST_PARTY_BROKERS });

async function withNode(cwd, data, run) {
  const node = await startNode(await configIn(cwd, data), { logger: silentLogger });
  try {
    await run((...words) => command(words, { node }));
  } finally {
    await node.stop();
  }
}

/** Leaves the record `old` in tier cold and `new` in tier warm. */
async function fillBothTiers(run, archive) {
  const cat = async (...words) => (await archive('cat', 'audit', ...words)).out;
  await run('topic', 'create', 'audit', '--archive-tiers', 'cold:50ms');
  await run('pub', 'audit', 'old');
  await expect.poll(async () => [await cat(), await cat('--skip-tier', 'cold')], POLL_OPTIONS).toEqual(['old\n', '']);
  await run('topic', 'alter', 'audit', '--reset', 'archive.tiers');
  await run('pub', 'audit', 'new');
  await expect.poll(() => cat(), POLL_OPTIONS).toBe('old\nnew\n');
}

const archiveIn =
  (cwd, engine = 'warm') =>
  (...words) =>
    command(['archive', ...words, '-c', 'robust.yaml', '--engine', engine], { cwd });

test('a topic in two tiers is listed, read, verified and restored from the stores alone', () =>
  inFolder(async (cwd) => {
    await writeFile(join(cwd, 'robust.yaml'), configFor(cwd));
    const archive = archiveIn(cwd);
    const cat = async () => (await archive('cat', 'audit')).out;
    await withNode(cwd, 'data', async (run) => {
      await fillBothTiers(run, archive);
      expect((await run('topic', 'describe', 'audit')).out).toMatch(/^archive\.tiers +cold:1d +rule a\*$/m);
      expect((await run('archive', 'status', 'audit')).out).toMatch(/warm: 1 \(.*\), cold: 1 \(/);
      expect(await run('topic', 'alter', 'audit', '--archive-tiers', 'cold')).toMatchObject({
        code: 2,
        error: expect.stringContaining('such as cold:30d'),
      });
    });
    await rm(join(cwd, 'data'), { recursive: true });
    expect((await archive('ls', 'audit')).out).toMatch(
      /instance warm.*\n.*\n0 +1 +2 [\s\S]*instance cold.*\n.*\n0 +0 +1 /,
    );
    const verified = await archive('verify', '--json');
    expect(JSON.parse(verified.out)).toMatchObject({ segments: 1, otherTiers: [{ segments: 1, wrong: [] }] });

    const restore = (...words) => archive('restore', '--data', 'new', '--old-cluster-is-gone', ...words);
    expect((await restore('--tier-cluster', 'cold=wrong')).error).toMatch(/cannot read tier cold.*--skip-tier cold/s);
    const [folder] = await readdir(join(cwd, 'cold'));
    const segments = join(cwd, 'cold', folder, 'seg');
    const [file] = await readdir(segments);
    await rename(join(segments, file), join(segments, 'hidden'));
    expect(await archive('verify')).toMatchObject({ code: 1, out: expect.stringContaining('SEGMENT_LOST') });
    await rename(join(segments, 'hidden'), join(segments, file));

    expect(await restore('--tier-cluster', `cold=${folder}`)).toMatchObject({ code: 0, error: '' });
    await withNode(cwd, 'new', async (run) => {
      await run('pub', 'audit', 'after');
      expect((await run('sub', 'audit', '--from', 'start', '--no-follow')).out).toBe('old\nnew\nafter\n');
      expect((await run('topic', 'describe', 'audit')).out).toMatch(/^archive\.tiers +cold:1d +topic$/m);
      await run('topic', 'alter', 'audit', '--archive-tiers', 'none');
      await expect.poll(() => readdir(segments), POLL_OPTIONS).toEqual([]);
      await expect.poll(() => cat(), POLL_OPTIONS).toBe('old\nnew\nafter\n');
    });
  }));

test('a tier that was removed from the topic is followed until it is empty', () =>
  inFolder(async (cwd) => {
    await writeFile(join(cwd, 'robust.yaml'), configFor(cwd));
    const archive = archiveIn(cwd);
    const damaged = { path: '', bytes: Buffer.alloc(0) };
    const listed = async () => JSON.parse((await archive('ls', '--json')).out);
    await withNode(cwd, 'data', async (run) => {
      await fillBothTiers(run, archive);
      // a damaged segment cannot move out of its tier
      const [folder] = await readdir(join(cwd, 'cold'));
      const [name] = await readdir(join(cwd, 'cold', folder, 'seg'));
      damaged.path = join(cwd, 'cold', folder, 'seg', name);
      damaged.bytes = await readFile(damaged.path);
      await writeFile(damaged.path, Buffer.alloc(damaged.bytes.length));
      await run('topic', 'alter', 'audit', '--archive-tiers', 'none');
      await expect.poll(async () => (await listed()).topics[0].settings.archive.tiers, POLL_OPTIONS).toEqual([]);
    });
    await writeFile(damaged.path, damaged.bytes);
    for (const engine of ['warm', 'cold'])
      expect((await archiveIn(cwd, engine)('cat', 'audit')).out).toBe('old\nnew\n');
    expect(JSON.parse((await archive('verify', '--json')).out)).toMatchObject({ otherTiers: [{ segments: 1 }] });

    const restore = () => archive('restore', '--data', 'new', '--old-cluster-is-gone');
    await writeFile(join(cwd, 'robust.yaml'), configFor(cwd).replaceAll('cold', 'unrelated'));
    expect((await restore()).error).toMatch(/cannot read tier cold.*--skip-tier cold/s);
    await writeFile(join(cwd, 'robust.yaml'), configFor(cwd));
    expect(await restore()).toMatchObject({ code: 0, error: '' });
    await withNode(cwd, 'new', async (run) => {
      expect((await run('sub', 'audit', '--from', 'start', '--no-follow')).out).toBe('old\nnew\n');
      await expect.poll(listed, POLL_OPTIONS).not.toHaveProperty('otherTiers');
    });
    await rm(join(cwd, 'cold'), { recursive: true });
    expect((await archive('cat', 'audit')).out).toBe('old\nnew\n');
  }));

test.each([
  ['warm', 'cold', 'new\n'],
  ['cold', 'warm', 'old\n'],
])('a restore from %s removes the skipped tier %s from the settings', (engine, skipped, records) =>
  inFolder(async (cwd) => {
    await writeFile(join(cwd, 'robust.yaml'), configFor(cwd));
    await withNode(cwd, 'data', (run) => fillBothTiers(run, archiveIn(cwd)));
    await archiveIn(cwd, engine)('restore', '--data', 'new', '--old-cluster-is-gone', '--skip-tier', skipped);
    await withNode(cwd, 'new', async (run) => {
      const { settings } = JSON.parse((await run('topic', 'describe', 'audit', '--json')).out);
      expect(settings.archive).toMatchObject({ to: engine, tiers: [] });
      expect((await run('sub', 'audit', '--from', 'start', '--no-follow')).out).toBe(records);
    });
  }),
);

test('a tier in the configuration must name an engine instance', () =>
  inFolder(async (cwd) => {
    await writeFile(join(cwd, 'robust.yaml'), configFor(cwd, 'clod'));
    await expect(configIn(cwd, 'data')).rejects.toThrow(/archive\.tiers\[0\]\.to: "clod" is not the name of an engine/);
  }));
