import { execFile } from 'node:child_process';
import { mkdir, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { inFolder } from '../../../server/test/support/node-fixture.ts';
import { ClusterNodes } from '../../support/cluster-nodes.ts';
import { codeBlocksOf } from '../../support/manual-section.ts';
import { BIN } from '../../support/server-process.ts';
import { startS3Store } from './direct-store.ts';
import { DisasterLoad } from './disaster-load.ts';

const WITHIN_MS = Number(process.env.ROBUST_TEST_WITHIN_MS ?? 60_000);
const run = promisify(execFile);

test('after the loss of all nodes, the bucket has every record older than archive.within', { timeout: 600_000 }, () =>
  inFolder(async (cwd) => {
    const store = await startS3Store();
    const archive = { to: 'cold', within: `${WITHIN_MS}ms` };
    const config = {
      engines: { cold: store.engine },
      topics: DisasterLoad.topics.map((match) => ({ match, archive })),
    };
    await writeFile(join(cwd, 'robust.yaml'), JSON.stringify(config));
    const sets = [`engines.cold=${JSON.stringify(store.engine)}`, `topics=${JSON.stringify(config.topics)}`];
    const [old, restored] = ['old', 'restored'].map(
      (name) => new ClusterNodes({ folder: join(cwd, name), sets, amqp: true }),
    );
    const [before, after] = [new DisasterLoad(), new DisasterLoad()];
    try {
      await mkdir(join(cwd, 'old'));
      await old.begin();
      await old.command(1, 'topic', 'create', 'orders', '--shards', '6');
      await old.command(1, 'topic', 'create', 'sensors');
      expect(await old.command(1, 'topic', 'describe', 'orders')).toContain('journal');
      await before.start(old, 'before');

      // the worst moment is just before a round's moves are listed
      const roundMs = WITHIN_MS / 2;
      const killAt = Math.ceil((Date.now() + WITHIN_MS * 1.25) / roundMs) * roundMs + WITHIN_MS * 0.24;
      await sleep(killAt - roundMs - Date.now());
      const original = await positionsIn(old);
      const status = await old.command(2, 'archive', 'status');
      await sleep(Math.max(0, killAt - Date.now()));
      const killed = old.kill();
      const killedAt = Date.now();
      before.stop();
      await killed;
      await rm(join(cwd, 'old'), { recursive: true });
      expect(before.errors).toEqual([]);
      expect(status).toMatch(/^orders +\w+ +the last \w+$/m);

      const report = await followManual(cwd);
      await mkdir(restored.diskOf(1), { recursive: true });
      await rename(join(cwd, 'new'), restored.dataOf(1));
      await restored.begin();
      const { settings } = JSON.parse(await restored.admin(2, 'GET', 'topics/orders'));
      expect(settings).toMatchObject({ engine: 'journal', archive: { to: 'cold', within: WITHIN_MS } });
      await after.start(restored, 'after');
      after.stop();
      const found = await positionsIn(restored);

      const acknowledged = [...before.acknowledgedAt];
      const promised = acknowledged.filter(([, at]) => at < killedAt - WITHIN_MS).map(([value]) => value);
      const [, firstLostAt = killedAt] = acknowledged.find(([value]) => !found.has(value)) ?? [];
      console.log(status, report, { promised: promised.length, found: found.size, lostMs: killedAt - firstLostAt });
      expect(new Set(promised.map((value) => value.split('-')[1])).size).toBe(3);
      expect(promised.filter((value) => !found.has(value) || found.get(value) !== original.get(value))).toEqual([]);
      expect([...found.keys()].filter((value) => value.startsWith('aborted'))).toEqual([]);
      expect([...after.acknowledgedAt.keys()].filter((value) => !found.has(value))).toEqual([]);
    } catch (error) {
      console.error(old.log, restored.log);
      throw error;
    } finally {
      for (const load of [before, after]) load.stop();
      await Promise.all([old.close(), restored.close(), store.stop()]);
    }
  }),
);

/** Runs the manual's commands that list, verify and restore an archive. @returns their output */
async function followManual(cwd: string): Promise<string> {
  const blocks = [
    ...codeBlocksOf('reference/operations/operations.md', 'Archives'),
    ...codeBlocksOf('reference/operations/archive-restore.md', '# Restore from an archive'),
  ];
  const lines = blocks.flatMap(({ text }) => text.split('\n'));
  let output = '';
  for (const line of lines.filter((one) => one.startsWith('robust-server archive ')))
    output += (await run(BIN, line.split(' ').slice(1), { cwd })).stdout;
  return output;
}

/** The topic, shard and offset of each committed value. */
async function positionsIn(nodes: ClusterNodes): Promise<Map<string, string>> {
  const read = async (topic: string) => {
    const words = `-b 127.0.0.1:${nodes.port('kafka')} -C -t ${topic} -e -X fetch.wait.max.ms=5`.split(' ');
    const { stdout } = await run('kcat', [...words, '-f', '%s %t/%p/%o\n'], { maxBuffer: 2 ** 28, timeout: 30_000 });
    return stdout.trim().split('\n');
  };
  const lines = (await Promise.all(DisasterLoad.topics.map(read))).flat();
  return new Map(lines.map((line) => line.split(' ')));
}
