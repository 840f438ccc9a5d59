import {
  type OrphanObject,
  type RestoredTopic,
  type RestoreReport,
  restoreArchive,
  silentLogger,
  systemClock,
  systemRandom,
} from '@robustmq/core';
import { formatUnit } from '@robustmq/core/config';
import { openDataDirectory } from '../../node/data-directory.ts';
import { openMeta } from '../../node/open-meta.ts';
import { recordRestoredEngine } from '../../plugins/owners.ts';
import { archiveIn, headline, STORE_FLAGS, type Stores, withStores } from '../archive-store.ts';
import { type Command, EXIT } from '../command.ts';
import { Orphans } from '../orphans.ts';
import { usage } from '../parse.ts';
import { withProgress } from '../progress.ts';
import { table } from '../table.ts';

export const archiveRestore: Command = {
  name: 'archive restore',
  summary: 'Restore the topics of an archive into a new data directory; nothing is copied',
  flags: {
    ...STORE_FLAGS,
    'old-cluster-is-gone': { help: 'Required: confirm that the old cluster will never write to this archive again' },
  },
  notes: [
    'The segments stay in place, and the store records the new cluster as their owner: the old cluster can no longer write or delete there. Offsets continue far above the last one that may have been assigned.',
    'Objects in the store that are not in the manifest are not restored. They are reported, and those that may be newer than the manifest are marked.',
  ],
  async run(call) {
    const { flags, io } = call;
    if (!flags.has('old-cluster-is-gone'))
      throw usage(
        archiveRestore,
        'archive restore takes the archive over from the cluster that wrote it',
        'If that cluster will never run again, confirm with --old-cluster-is-gone.',
      );
    return withStores(call, archiveRestore, async (stores) => {
      const [store] = stores;
      const orphans = new Orphans();
      const report = await withProgress(io, (showProgress) =>
        restore(stores, flags.all('skip-tier'), (object) => orphans.add(object), showProgress),
      );
      if (flags.has('json')) {
        const { number, writtenAt } = store.manifest;
        io.out(
          `${JSON.stringify({ manifest: number, writtenAt, topics: report.topics, unlisted: orphans.summary() })}\n`,
        );
      } else {
        io.out(`${stores.map(headline).join('\n')}\n${topicTable(report.topics)}`);
        io.out(orphans.text());
        io.out(`Start with: robust-server start --data ${store.config.data} and the same configuration\n`);
      }
      return EXIT.ok;
    });
  },
};

async function restore(
  [{ config, reader, manifest, instance }, ...otherTiers]: Stores,
  skipped: readonly string[],
  stray: (object: OrphanObject) => void,
  showProgress: (text: string) => void,
): Promise<RestoreReport> {
  const data = await openDataDirectory(config.data);
  try {
    // restore into a local database, which the node keeps when it founds a cluster
    const standalone = { ...config, meta: { ...config.meta, addrs: [] } };
    const meta = await openMeta(standalone, { data, clock: systemClock, random: systemRandom, logger: silentLogger });
    try {
      const report = await restoreArchive({
        meta,
        clock: systemClock,
        random: systemRandom,
        reader,
        manifest,
        instance,
        otherTiers,
        // the store of a skipped tier still belongs to the old cluster, so no restored topic may write to it
        engines: new Set(config.engines.map(({ name }) => name).filter((name) => !skipped.includes(name))),
        defaultEngine: config.policy.defaults.engine,
        stray,
        progress: (what, done, of) => showProgress(`${done} of ${of} ${what} restored`),
      });
      for (const name of [instance, ...otherTiers.map((tier) => tier.instance)])
        await recordRestoredEngine(meta, systemRandom, archiveIn(config, name));
      return report;
    } finally {
      await meta.close();
    }
  } finally {
    await data.release();
  }
}

function topicTable(topics: readonly RestoredTopic[]): string {
  const rows = topics.flatMap(({ name, engine, shards }) =>
    shards.map(({ shard, logStart, next, segments, bytes, holes }) => [
      name,
      shard,
      engine,
      segments,
      formatUnit('bytes', bytes),
      logStart,
      holes.map(({ base, end }) => `${base}-${end}`).join(' '),
      next,
    ]),
  );
  return table(['TOPIC', 'SHARD', 'ENGINE', 'SEGMENTS', 'BYTES', 'START', 'NOT IN THE ARCHIVE', 'NEXT OFFSET'], rows);
}
