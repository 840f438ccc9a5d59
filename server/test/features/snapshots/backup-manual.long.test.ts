/** Runs the commands of docs/reference/operations/backup.md against a store on loopback. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { silentLogger } from '@robustmq/core';
import { loadConfig } from '@robustmq/core/internal/config';
import { startNode } from '@robustmq/server';
import { expect, test } from 'vitest';
import { parse } from 'yaml';
import { codeBlocksOf } from '../../../../test/support/manual-section.ts';
import { FIRST_PARTY_BROKERS, FIRST_PARTY_ENGINES } from '../../../src/node/plugins.ts';
import { connectionTo, withStore } from '../../support/engine-stores.ts';
import { command, FREE_PORTS, inFolder } from '../../support/node-fixture.ts';
import { append, nextSnapshot, recordsOf } from './site.ts';

const POLL = { timeout: 60_000, interval: 300 };
const blocksOf = (heading) => codeBlocksOf('reference/operations/backup.md', heading).map(({ text }) => text);

test('a backup is set up, drilled and restored as the manual says', { timeout: 300_000 }, () =>
  withStore((store) =>
    inFolder(async (cwd) => {
      await using nodes = new AsyncDisposableStack();
      const write = (file, settings) => writeFile(join(cwd, file), JSON.stringify(settings));
      const start = async (file, data) => {
        const builtIn = { engines: FIRST_PARTY_ENGINES, brokers: FIRST_PARTY_BROKERS };
        const config = await loadConfig({ ...builtIn, env: {}, cwd, file, sets: [...FREE_PORTS, `data=${data}`] });
        return nodes.adopt(await startNode(config, { logger: silentLogger }), (node) => node.stop());
      };
      /** @returns the node that the block starts, or else its output */
      const run = async (block) => {
        let output = '';
        for (const line of block.trim().split('\n')) {
          const [, ...words] = line.replace(/ +#.*/, '').split(' ');
          if (words[0] === 'start') return start(words[2], words[4]);
          const { code, out, error } = await command(words, { cwd, node: production });
          expect(code, `${line}\n${out}${error}`).toBe(0);
          output += out;
        }
        return output;
      };

      const [yaml, check] = blocksOf('Set it up');
      const settings = parse(yaml);
      Object.assign(settings.engines.backup, connectionTo(store), { bucket: 'archive' });
      settings.snapshots.every = '2s';
      await write('robust.yaml', settings);
      await write('drill.yaml', { ...settings, snapshots: { engine: 'backup' } });
      const production = await start('robust.yaml', 'old');
      await production.storage.createTopic('orders');
      await append(production, 'orders', ['a', 'b']);
      await nextSnapshot(production);
      await expect.poll(() => run(check), POLL).toMatch(/died now: the last \d+s\n.*auto-/s);

      const drill = await run(blocksOf('Run a drill')[0]);
      expect(await recordsOf(drill, 'orders')).toEqual(['0 a', '1 b']);
      await drill.stop();

      const before = (await nextSnapshot(production)).takenAt;
      await production.storage.createTopic('payments');
      for (const name of ['orders', 'payments']) await production.storage.deleteTopic(name);
      await nextSnapshot(production);
      await run(blocksOf('Undo a deletion')[0]);
      await run(blocksOf('Undo a deletion')[1].replace("'2h ago'", before));
      for (const name of ['orders', 'orders-before']) expect(await recordsOf(production, name)).toEqual(['0 a', '1 b']);
      await append(production, 'orders', ['c']);
      const records = await recordsOf(production, 'orders');
      expect(records).toHaveLength(3);

      expect(await run(blocksOf('Manual snapshots')[0])).toContain('Snapshot first is intact');
      await nextSnapshot(production);
      await production.stop();
      const recovered = await run(blocksOf('Recover a node or cluster')[0]);
      expect(await recordsOf(recovered, 'orders')).toEqual(records);
    }),
  ),
);
