/** Each way to lose history and continue, on real servers. */
import { execFile } from 'node:child_process';
import { cp, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect } from 'vitest';
import type { ClusterNodes } from '../../support/cluster-nodes.ts';
import { BIN } from '../../support/server-process.ts';
import { POLL } from './jobs.ts';

export interface Site {
  readonly nodes: ClusterNodes;
  readonly folder: string;
  /** The settings of its stores. */
  readonly sets: readonly string[];
}

export interface Loss {
  /** Whether the groups' positions are lost too. */
  readonly losesGroups?: true;
  /** Starts the nodes, and creates the topic `events` with two shards. */
  begin(site: Site): Promise<void>;
  backUp(site: Site): Promise<unknown>;
  loseAndRestore(site: Site): Promise<void>;
}

export const LOSSES: Readonly<Record<string, Loss>> = {
  'the restore of a manual snapshot by name': {
    begin: alone(),
    backUp: ({ nodes }) => nodes.command(1, 'snapshot', 'create', 'first'),
    loseAndRestore: (site) => restore(site, 'snapshot', 'restore', 'first'),
  },
  'the restore of the latest snapshot with its archive': {
    begin: alone('--archive-to', 'lake', '--archive-within', '5s'),
    backUp: ({ nodes }) => nodes.command(1, 'snapshot', 'create'),
    loseAndRestore: (site) => restore(site, 'snapshot', 'restore', '--latest', '--old-cluster-is-gone'),
  },
  'the restore of an archive': {
    losesGroups: true,
    begin: alone('--archive-to', 'lake', '--archive-within', '5s'),
    backUp: (site) => archived(site, 'old-199'),
    loseAndRestore: (site) => restore(site, 'archive', 'restore', '--engine', 'lake', '--old-cluster-is-gone'),
  },
  'a takeover by a file copy': {
    begin: alone('--archive-to', 'lake', '--archive-within', '5s'),
    async backUp({ nodes, folder }) {
      await nodes.stop(1);
      await cp(nodes.dataOf(1), join(folder, 'copy'), { recursive: true });
      await nodes.start(1);
    },
    async loseAndRestore({ nodes, folder }) {
      await nodes.stop(1);
      await replace(nodes.dataOf(1), join(folder, 'copy'));
      await nodes.start(1, [], [`node.takeOverStoresBefore=${new Date().toISOString()}`]);
    },
  },
  'cluster recover': {
    async begin(site) {
      await alone()(site);
      await site.nodes.stop(1);
      await writeFile(join(site.folder, 'token'), 'the secret of one node');
      await site.nodes.start(1, site.nodes.initFlags());
    },
    // a member cannot tell what it lacks, so it skips offsets in any case
    backUp: async () => {},
    async loseAndRestore(site) {
      await site.nodes.kill();
      await offline(site, 'cluster', 'recover', '--others-are-lost', '--data', site.nodes.dataOf(1));
      await site.nodes.start(1);
    },
  },
  'the restore of one disk of a cluster': {
    async begin({ nodes }) {
      await nodes.begin();
      await nodes.command(1, 'topic', 'create', 'events', '--shards', '2', '--engine', 'local');
      await nodes.move('events', 0, 3);
    },
    async backUp({ nodes, folder }) {
      await nodes.node(3).pause();
      await cp(nodes.dataOf(3), join(folder, 'copy'), { recursive: true });
      nodes.node(3).resume();
    },
    async loseAndRestore({ nodes, folder }) {
      await nodes.node(3).kill();
      await replace(nodes.dataOf(3), join(folder, 'copy'));
      // the copy is an hour old
      const file = join(nodes.dataOf(3), 'MARKER');
      const marker = JSON.parse(await readFile(file, 'utf8'));
      await writeFile(file, JSON.stringify({ ...marker, at: marker.at - 3_600_000 }));
      await nodes.start(3);
      await nodes.allUp();
    },
  },
};

function alone(...flags: string[]): Loss['begin'] {
  return async ({ nodes }) => {
    await nodes.beginAlone();
    await nodes.command(1, 'topic', 'create', 'events', '--shards', '2', ...flags);
  };
}

async function restore(site: Site, ...words: string[]): Promise<void> {
  const { nodes } = site;
  await nodes.stop(1);
  await rm(nodes.dataOf(1), { recursive: true });
  await offline(site, ...words, '--data', nodes.dataOf(1));
  await nodes.start(1);
}

async function archived(site: Site, value: string): Promise<void> {
  await expect.poll(() => offline(site, 'archive', 'cat', 'events'), { ...POLL, interval: 3000 }).toContain(value);
}

async function replace(data: string, copy: string): Promise<void> {
  await rm(data, { recursive: true });
  await rename(copy, data);
}

async function offline({ folder, sets }: Site, ...words: string[]): Promise<string> {
  return (await promisify(execFile)(BIN, [...words, ...sets.flatMap((set) => ['--set', set])], { cwd: folder })).stdout;
}
