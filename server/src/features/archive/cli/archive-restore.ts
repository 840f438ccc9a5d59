import { StorageError, systemClock, systemRandom } from '@robustmq/core';
import {
  dryRunRestore,
  type MissingRange,
  type RestoredTopic,
  type RestoreOptions,
  type RestoreReport,
  restoreArchive,
} from '@robustmq/core/internal/archive';
import { formatUnit } from '@robustmq/core/internal/runtime';
import { type Call, type Command, printResult } from '../../../cli/command.ts';
import { usage } from '../../../cli/parse.ts';
import { withProgress } from '../../../cli/progress.ts';
import { SYSTEM_DEPENDENCIES } from '../../../cli/system-dependencies.ts';
import { table } from '../../../cli/table.ts';
import { openDataDirectory } from '../../../node/data-directory.ts';
import { openMeta } from '../../../node/open-meta.ts';
import { recordRestoredEngine } from '../../../plugins/owners.ts';
import { findSnapshot } from '../../snapshots/cli/store.ts';
import {
  archiveIn,
  hasManifests,
  headline,
  lateAppends,
  STORE_FLAGS,
  type Stores,
  withStores,
} from './archive-store.ts';
import { DryRunAttempts } from './dry-run-attempts.ts';
import { Orphans } from './orphans.ts';
import { changedText, type LateAppends, missingText, transactionsText, unsealedAdvice } from './restore-text.ts';

export const archiveRestore: Command = {
  name: 'archive restore',
  summary: 'Restore the topics of an archive into a new data directory; nothing is copied',
  flags: {
    ...STORE_FLAGS,
    'old-cluster-is-gone': { help: 'Required: confirm that the old cluster will never write to this archive again' },
    'dry-run': { help: 'Show the result without changing anything; safe beside a running cluster' },
    'accept-loss': { help: 'Restore the rest if records are missing' },
    'erase-unlisted': {
      help: 'Let the restored node delete the objects that are not in the manifest, with any records in them',
    },
  },
  notes: [
    'Restores the topics in all stores of the cluster, whichever one --engine names. If records are missing, it lists them and fails.',
    'The segments stay in place, and the store records the new cluster as their owner: the old cluster can no longer write or delete there. Offsets continue far above the last one that may have been assigned.',
    'Objects in the store that are not in the manifest are not restored. They are reported, and those that may be newer than the manifest are marked. They stay in the store unless you pass --erase-unlisted.',
  ],
  async run(call) {
    const isDryRun = call.flags.has('dry-run');
    if (!isDryRun && !call.flags.has('old-cluster-is-gone'))
      throw usage(
        archiveRestore,
        'archive restore takes the archive over from the cluster that wrote it',
        'If that cluster will never run again, confirm with --old-cluster-is-gone.',
      );
    const attempts = isDryRun ? new DryRunAttempts() : undefined;
    const run = async (stores: Stores, withoutManifest: readonly string[]): Promise<number> => {
      const hint = 'Stop it first, or check its archive with --dry-run';
      if (!isDryRun) await Promise.all(stores.map((store) => refuseRunningOwner(store, hint)));
      return await restoreAndPrint(call, stores, await lateAppends(call, stores, withoutManifest), attempts);
    };
    const attempt = (): Promise<number> => withStores(call, archiveRestore, run, 'cluster');
    return attempts?.run(attempt) ?? attempt();
  },
};

export async function refuseRunningOwner(
  { instance, reader }: Pick<Stores[number], 'instance' | 'reader'>,
  hint: string,
): Promise<void> {
  const owner = await reader.runningOwner?.();
  if (owner !== undefined)
    throw new StorageError('INSTANCE_CHANGED', `the old cluster is running: ${owner} has just used ${instance}`, {
      hint,
    });
}

async function restoreAndPrint(
  call: Call,
  stores: Stores,
  late: readonly LateAppends[],
  attempts: DryRunAttempts | undefined,
): Promise<number> {
  const { flags, io } = call;
  const [{ config, manifest }] = stores;
  const skipped = flags.all('skip-tier');
  const orphans = new Orphans();
  let missing: readonly MissingRange[] = [];
  // skipping a store accepts the gaps that this leaves, but not what the others lack
  const isSkipped = ({ lostFrom, unsealedIn }: MissingRange): boolean =>
    skipped.length > 0 && lostFrom === undefined && unsealedIn === undefined;
  const lateJson = late.length > 0 && { appendedLater: late };
  const {
    topics,
    schemas = 0,
    discarded,
    unchecked,
  } = await withProgress(io, (showProgress) =>
    restore(stores, call, {
      isManifestOnly: flags.has('manifest'),
      erasesUnlisted: flags.has('erase-unlisted'),
      stray: (object) => orphans.add(object),
      progress: (what, done, of) => showProgress(`${done} of ${of} ${what} restored`, done / of),
      missing: (ranges) => {
        missing = ranges;
        if (flags.has('accept-loss') || (late.length === 0 && ranges.every(isSkipped))) return;
        attempts?.confirm(
          ranges.filter((range) => !isSkipped(range)).map(({ topic, shard, base }) => `${topic} ${shard} ${base}`),
          late.length > 0,
        );
        io.out(
          flags.has('json')
            ? `${JSON.stringify({ missing, ...lateJson })}\n`
            : missingText(missing, late) + unsealedAdvice(missing, late),
        );
        throw new StorageError('SEGMENT_LOST', 'records are missing from the archive, so no topic was restored', {
          hint: 'Recover the listed records and run the command again, or restore the rest with --accept-loss',
        });
      },
    }),
  );
  if (unchecked !== undefined) attempts?.confirm(unchecked);
  const notRestored = config.engines
    .filter((engine) => hasManifests(engine) && !stores.some(({ instance }) => instance === engine.name))
    .map(({ name }) => name);
  const { number, writtenAt, additions } = manifest;
  const json = {
    manifest: number,
    writtenAt,
    additions,
    topics,
    schemas,
    unlisted: orphans.summary(),
    discarded,
    unchecked,
    missing,
    ...lateJson,
    notRestored,
  };
  const snapshot = await findSnapshot(call, config, manifest.cluster);
  const code = printResult(call, { ...json, snapshot }, () =>
    [
      `${stores.map(headline).join('\n')}\n${topicTable(topics)}`,
      orphans.text(),
      erasureText(orphans.count, discarded),
      missingText(missing, late),
      settingsText(topics),
      queuesText(topics),
      ...notRestored.map(
        (name) => `Nothing was restored from ${name}. See what it holds with: archive ls --engine ${name}\n`,
      ),
      `Schemas in the archive: ${schemas}. Only a snapshot has records that no manifest listed yet, other topics, committed offsets and users.\n`,
      'Groups and queues have lost their positions. Queues, share groups and RocketMQ groups start at the restored records; Kafka consumer groups need auto.offset.reset=earliest.\n',
      transactionsText(topics, unchecked),
      snapshot === undefined
        ? ''
        : `Snapshot ${snapshot} also has the positions, users, queues and sessions. To get them with these records, use a new data directory and: robust-server snapshot restore --latest --old-cluster-is-gone\n`,
      flags.has('dry-run')
        ? 'This was a dry run: nothing was changed.\n'
        : `Start with: robust-server start --data ${config.data} and the same configuration\n`,
    ].join(''),
  );
  // a dry run is a check, and cannot tell about a segment that it could not read
  return flags.has('dry-run') && unchecked !== undefined ? 1 : code;
}

async function restore(
  [{ config, reader, manifest, instance }, ...otherTiers]: Stores,
  { flags }: Call,
  options: Pick<RestoreOptions, 'isManifestOnly' | 'erasesUnlisted' | 'stray' | 'progress' | 'missing'>,
): Promise<RestoreReport> {
  // the store of a skipped tier still belongs to the old cluster, so no restored topic may write to it
  const usable = config.engines.filter(({ name }) => !flags.all('skip-tier').includes(name));
  const all = {
    clock: systemClock,
    random: systemRandom,
    reader,
    manifest,
    instance,
    otherTiers,
    engines: new Map(
      usable.map((engine) => [engine.name, { ...engine, capabilities: engine.definition.capabilities }]),
    ),
    defaultEngine: config.policy.defaults.engine,
    // a configured default engine would apply in a cluster too
    ...(config.draft.exactOrigin(['defaults', 'engine']).kind === 'default' && { policy: config.policy }),
    ...options,
  };
  if (flags.has('dry-run')) return await dryRunRestore(all);
  const data = await openDataDirectory(config.data);
  try {
    // restore into a local database, which the node keeps when it founds a cluster
    const standalone = { ...config, meta: { ...config.meta, addrs: [] } };
    const meta = await openMeta(standalone, { data, ...SYSTEM_DEPENDENCIES });
    try {
      const report = await restoreArchive({ ...all, meta });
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

function settingsText(topics: readonly RestoredTopic[]): string {
  const toAlter = topics.map(({ name, changed = [], followsDefault }) => ({
    name,
    changed: changed.filter(({ setting }) => !followsDefault || setting !== 'engine'),
  }));
  if (!topics.some(({ followsDefault }) => followsDefault)) return changedText(toAlter);
  return `${changedText(toAlter)}Journal topics have no replicas on a single node. To return them to the journal, use \`cluster init\` instead of \`start\` below, and join the other nodes with empty data directories.\n`;
}

function queuesText(topics: readonly RestoredTopic[]): string {
  const rows = topics.flatMap(({ name, heldFor }) => (heldFor === undefined ? [] : [[name, heldFor]]));
  if (rows.length === 0) return '';
  return `Declare these queues again to receive their messages, which may include acknowledged ones:\n${table(['TOPIC', 'KEPT FOR'], rows)}`;
}

function erasureText(unlisted: number, discarded: number | undefined): string {
  if (unlisted === 0) return '';
  if (discarded === undefined)
    return 'These objects are kept, even after their topics are deleted, because they may hold records that were not restored. To give them up, repeat this command with --erase-unlisted before you start the node.\n';
  if (discarded === unlisted) return 'The restored node will erase these objects.\n';
  return `The restored node will erase ${discarded} of these objects. The engine of the others cannot, so delete them yourself.\n`;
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
