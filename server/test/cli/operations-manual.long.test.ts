/** Runs the opening examples of the manual's pages for operators. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { freePorts } from '../../../test/support/free-port.ts';
import { codeBlocksOf } from '../../../test/support/manual-section.ts';
import { ServerProcess } from '../../../test/support/server-process.ts';
import { command, inFolder } from '../support/node-fixture.ts';

const EXAMPLES = [
  ['reference/operations/operations.md', 'Start and stop', /ready/],
  ['reference/operations/sizing.md', '# Sizing', /512 ?MiB/],
  ['reference/versioning.md', '# Compatibility', /^\d+\.\d+\.\d+/],
  ['reference/operations/upgrading.md', '# Upgrading', /before-upgrade/],
  ['reference/operations/cluster-failures.md', '# When nodes fail', /metadata leader/],
  ['reference/operations/cluster-recovery.md', '# Recovering a cluster', /metadata leader/],
] as const;

const ON_FREE_PORTS = 'admin: { port: 0 }\nbrokers: { kafka: { port: 0 }, mqtt: { port: 0 } }\n';

test('the commands succeed on a node with the settings of the examples', { timeout: 180_000 }, () =>
  inFolder(async (cwd) => {
    const blocks = EXAMPLES.flatMap(([page, heading]) => codeBlocksOf(page, heading));
    const yaml = blocks.flatMap(({ language, text }) => (language === 'yaml' ? [text] : [])).join('');
    const config = join(cwd, 'robust.yaml');
    await writeFile(config, `${ON_FREE_PORTS}${yaml}snapshots: { dir: ./snapshots }\n`);
    const [metaPort, clusterPort] = await freePorts(2);
    const sets = [`meta.port=${metaPort}`, `cluster.port=${clusterPort}`];
    const server = new ServerProcess({ data: join(cwd, 'data'), config, sets, flags: ['--cluster', 'init'] });
    try {
      await server.ready();
      const env = { ROBUST_ADMIN_URL: `http://127.0.0.1:${server.ports.admin}` };
      await expect.poll(async () => (await command(['status'], { env })).code).toBe(0);
      for (const [page, heading, expected] of EXAMPLES) {
        let output = '';
        for (const words of commandsOf(page, heading)) {
          const { code, out, error } = await command(words, { cwd, env });
          expect(code, `${page}: ${words.join(' ')}\n${out}${error}`).toBe(0);
          output += out;
        }
        expect(output, page).toMatch(expected);
      }
    } finally {
      await server.kill();
    }
  }),
);

/** Omits `start`, because the node is running, and lines that need a shell. */
function commandsOf(page: string, heading: string): string[][] {
  return codeBlocksOf(page, heading)
    .flatMap(({ text }) => [...text.matchAll(/^robust-server (?!start)([^#&>\n]+)(?:#.*)?$/gm)])
    .map(([, words]) => words.trim().split(' '));
}
