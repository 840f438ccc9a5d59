import { chmod, readdir, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { freePort } from '../../../test/support/free-port.ts';
import { ServerProcess } from '../../../test/support/server-process.ts';
import { command, inFolder, withNode } from '../support/node-fixture.ts';

async function entriesIn(folder) {
  const names = await readdir(folder, { recursive: true });
  const entries = await Promise.all(
    names.map(async (name) => ({ name, found: await stat(join(folder, name)).catch(() => undefined) })),
  );
  return entries.filter(({ found }) => found !== undefined);
}

async function nonPrivateEntriesIn(folder) {
  return (await entriesIn(folder)).filter(({ found }) => (found.mode & 0o077) !== 0).map(({ name }) => name);
}

/** Resets permissions to those that an earlier release used. */
async function makeWorldReadable(folder) {
  for (const { name, found } of await entriesIn(folder))
    await chmod(join(folder, name), found.isDirectory() ? 0o755 : 0o644);
}

function useCommonUmask() {
  const before = process.umask(0o022);
  onTestFinished(() => void process.umask(before));
}

test('all files of a cluster node are private, including those left by an earlier release', () =>
  inFolder(async (folder) => {
    useCommonUmask();
    const sets = [
      `meta.port=${await freePort()}`,
      `snapshots.dir=${folder}/snapshots`,
      `engines.journal={ use: journal, dir: ${folder}/journal }`,
      `engines.shared={ use: local-file, dir: ${folder}/shared }`,
    ];
    const run = async (...lines) => {
      const node = new ServerProcess({ data: join(folder, 'data'), sets, flags: ['--cluster', 'init'] });
      try {
        await node.ready();
        const env = { ROBUST_ADMIN_URL: `http://127.0.0.1:${node.ports.admin}` };
        for (const line of lines) expect(await command(line.split(' '), { env })).toMatchObject({ code: 0 });
      } finally {
        await node.stop();
      }
    };
    await run('topic create t --engine shared', 'pub t hello', 'snapshot create s');
    expect(await nonPrivateEntriesIn(folder)).toEqual([]);

    await writeFile(join(folder, 'shared', 'notes.txt'), '');
    await makeWorldReadable(folder);
    await run();
    const open = (await nonPrivateEntriesIn(folder)).filter((name) => !name.startsWith('snapshots'));
    expect(open).toEqual(['shared', 'shared/notes.txt']);
  }));

test("an embedded node leaves the program's umask unchanged, and all its files are private except LevelDB's, which are in private directories", async () => {
  useCommonUmask();
  await withNode(
    { sets: [`meta.port=${await freePort()}`], world: { begin: { kind: 'init' } } },
    async (node, folder) => {
      await command(['pub', 't', 'hello'], { node });
      expect(process.umask()).toBe(0o022);
      const levelDbFile = /\/(CURRENT|LOCK|LOG(\.old)?|MANIFEST-\d+|\d{6}\.(log|ldb))$/;
      expect((await nonPrivateEntriesIn(folder)).filter((name) => !levelDbFile.test(name))).toEqual([]);
    },
  );
});
