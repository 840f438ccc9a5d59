import { type BlobStore, RobustError, StorageError, systemClock } from '@robustmq/core';
import type { RestoredShard } from '@robustmq/core/internal/archive';
import { type Config, dotted } from '@robustmq/core/internal/config';
import type { EngineInstance } from '@robustmq/core/internal/engine';
import { clientPorts, instancesOf } from '@robustmq/core/internal/settings';
import {
  allSnapshotsIn,
  around,
  type ChosenSnapshot,
  type Continuation,
  describingClusters,
  folderOf,
  foldersIn,
  newestSnapshot,
  readOnlyStore,
  type TableRestored,
  type TopicRestored,
  timeOfName,
  type Unrestored,
} from '@robustmq/core/internal/snapshot';
import { type Call, type Command, printResult } from '../../../cli/command.ts';
import { usage } from '../../../cli/parse.ts';
import { roughSize, withProgress } from '../../../cli/progress.ts';
import { table } from '../../../cli/table.ts';
import { Orphans } from '../../archive/cli/orphans.ts';
import { changedText, engineCommands } from '../../archive/cli/restore-text.ts';
import type { SavedEngines } from '../../engines/rows.ts';
import { parseTime } from '../../records/reset-target.ts';
import { restoredTableText, tableRestore } from '../../tables/restore.ts';
import { previewData, restoreData } from '../restore-data.ts';
import { snapshotJson } from '../snapshot-routes.ts';
import { openArchives } from './archives.ts';
import { STORE_FLAGS, withStore } from './store.ts';

const CAUSES: Readonly<Record<Unrestored['cause'], string>> = {
  deleted: 'deleted since the snapshot',
  replaced: 'compaction has removed some: perhaps a tombstone, or a value that a dropped transaction replaced',
  compacted: 'compaction may have removed some since the snapshot',
  lost: 'not in the archive: lost, or the topic was deleted or moved',
  damaged: "the snapshot's copy is damaged; transactions that were open there are hidden",
  unread: 'the snapshot could not read the shard',
};

/** Of each cluster's scheduled snapshots, on each side of the wanted time. */
const MAX_READ = 1000;

type Engines = ReadonlyMap<string, EngineInstance>;

type ShardReport = RestoredShard & { readonly topic: string };

interface Findings {
  unrestored: readonly Unrestored[];
  /** By instance: why it cannot be read. */
  readonly unread: Record<string, string>;
}

export const restore: Command = {
  name: 'snapshot restore',
  summary: 'Restore a snapshot into an empty data directory',
  operands: '[NAME]',
  flags: {
    latest: { help: 'Restore the newest snapshot' },
    at: { value: 'TIME', help: 'Restore the newest snapshot up to a time, such as 2030-01-31T08:00Z or "2h ago"' },
    'old-cluster-is-gone': {
      help: 'Take the archives over; with --latest, also their records from after the snapshot',
    },
    'accept-loss': { help: 'Restore the rest if records are missing' },
    'dry-run': { help: 'Read the snapshot and report what would be restored, but change nothing' },
    ...STORE_FLAGS,
  },
  notes: [
    'Without --old-cluster-is-gone it is a drill: it copies what it needs, and changes nothing that the old cluster uses.',
    'The result is a single node with a new cluster id. For a cluster, start it with `cluster init` and let others join.',
  ],
  run(call) {
    const { flags, operands } = call;
    if ([operands.length > 0, flags.has('latest'), flags.has('at')].filter(Boolean).length !== 1)
      throw usage(restore, 'give one of NAME, --latest and --at', '`robust-server snapshot ls` lists the snapshots.');
    const at = flags.get('at');
    const until = at === undefined ? Number.POSITIVE_INFINITY : parseTime(at, systemClock.wall());
    if (until === undefined)
      throw usage(restore, `--at can't be ${JSON.stringify(at)}`, 'Use a time such as 2030-01-31T08:00Z, or "2h ago".');
    return withStore(call, (store, config) =>
      restoreAndPrint(call, config, flags.has('dry-run') ? readOnlyStore(store) : store, until),
    );
  },
};

async function restoreAndPrint(call: Call, config: Config, store: BlobStore, until: number): Promise<number> {
  const { io, flags, operands } = call;
  const isDryRun = flags.has('dry-run');
  const findings: Findings = { unrestored: [], unread: {} };
  const { folder, manifest, damaged } = await choose(call, store, until);
  await using readers = new AsyncDisposableStack();
  const isManualByName = manifest.scheduled === undefined && operands.length > 0;
  const continues = !isManualByName || flags.has('old-cluster-is-gone') || flags.has('accept-loss');
  const orphans = new Orphans();
  const continuation: Continuation | undefined = continues
    ? {
        ...(await continuationOf(call, config, { folder, manifest }, findings, readers)),
        stray: (object) => orphans.add(object),
      }
    : undefined;
  let opened: Engines = new Map();
  const tables: TableRestored[] = [];
  const shards: ShardReport[] = [];
  const topics = await withProgress(io, (showProgress) =>
    (isDryRun ? previewData : restoreData)(config, {
      folder,
      manifest,
      continuation,
      featureOptions(engines) {
        opened = engines;
        return { tables: tableRestore(config, engines, tables) };
      },
      onShard: (topic, shard) => shards.push({ topic, ...shard }),
      signal: io.signal,
      progress: (bytes) =>
        showProgress(
          `${roughSize(bytes)} of ${roughSize(manifest.bytes)} ${isDryRun ? 'read' : 'restored'}`,
          bytes / manifest.bytes,
        ),
    }),
  );
  shards.sort((a, b) => a.topic.localeCompare(b.topic) || a.shard - b.shard);
  const snapshot = snapshotJson(manifest);
  const unlisted = continuation?.isLatest ? orphans.summary() : undefined;
  const later = topics.flatMap(({ name, isAfterCut }) => (isAfterCut ? name : []));
  // the manifest's decoder has checked the shape
  const commands = engineCommands((manifest.addedEngines ?? { instances: [] }) as SavedEngines, config);
  const unchecked = continuation?.takesOver ? ' It did not check whether the old cluster is still running.' : '';
  return printResult(
    call,
    {
      snapshot,
      topics,
      shards,
      engineCommands: commands,
      ...(continues && { ...findings, damaged, tables, unlisted }),
    },
    () =>
      [
        isDryRun ? 'Dry run. The restore would report:\n' : '',
        ...damaged.map((name) => `Snapshot ${name} is damaged or unreadable, and may have been newer\n`),
        `Restored snapshot ${manifest.name} of ${snapshot.takenAt}: ${topics.length} topics, ${roughSize(manifest.bytes)}\n`,
        isDryRun ? shardsText(shards) : '',
        continuation === undefined ? '' : modeText(continuation, opened) + findingsText(findings),
        unlisted && orphans.count > 0
          ? `${orphans.text()}Could not tell whether they hold records from after the snapshot. They are kept, but were not restored\n`
          : '',
        continuation?.takesOver
          ? 'Before clients connect, repeat the changes to users and access rules since the snapshot\n'
          : '',
        continuation?.takesOver === false
          ? ''
          : 'Restart Kafka clients, which cache offsets, sequence numbers and schema ids\n',
        later.length === 0
          ? ''
          : `These topics are newer than the snapshot, which lacks their access rules: ${later.join(', ')}\n`,
        ...tables.map(restoredTableText),
        settingsText(topics),
        continuation?.takesOver === false ? linksText(config) : '',
        startText(config, topics),
        commands.length === 0 ? '' : "Then repeat the old cluster's changes to its engine instances:\n",
        ...commands.map((command) => `  ${command}\n`),
        isDryRun ? `This was a dry run: nothing was changed.${unchecked}\n` : '',
      ].join(''),
  );
}

export async function choose(
  { flags, operands: [name] }: Call,
  store: BlobStore,
  until: number,
): Promise<ChosenSnapshot & { readonly damaged: readonly string[] }> {
  if (name !== undefined) {
    const folder = await folderOf(store, name, flags.get('cluster'));
    return { folder, manifest: await folder.manifest(name), damaged: [] };
  }
  const listed = await allSnapshotsIn(await foldersIn(store, flags.get('cluster')), around(until, MAX_READ));
  const folders = [...new Set(listed.map(({ folder }) => folder))];
  const chosen = await describingClusters(folders, () => newestSnapshot(listed, until));
  const unreadable = listed.filter(({ manifest }) => manifest instanceof RobustError);
  for (const { name: other, manifest } of unreadable) {
    const code = 'code' in manifest && manifest.code;
    const takenAt = timeOfName(other);
    const isNewer = takenAt > (chosen?.manifest.takenAt ?? 0) && takenAt <= until;
    const isLost = code === 'SNAPSHOT_DAMAGED' || (code === 'IO_ERROR' && flags.has('accept-loss'));
    if (!chosen || code === 'FORMAT_TOO_NEW' || (isNewer && !isLost)) throw manifest;
  }
  // a name may have no time
  const damaged = unreadable.flatMap((one) => (timeOfName(one.name) < (chosen?.manifest.takenAt ?? 0) ? [] : one.name));
  if (chosen !== undefined) return { ...chosen, damaged };
  throw new RobustError('SNAPSHOT_UNKNOWN', `${store.where} has no snapshot${flags.has('at') ? ' that old' : ''}`, {
    hint: '`robust-server snapshot ls` lists the available snapshots',
  });
}

async function continuationOf(
  call: Call,
  config: Config,
  { folder, manifest }: ChosenSnapshot,
  findings: Findings,
  readers: AsyncDisposableStack,
): Promise<Continuation> {
  const { flags, io } = call;
  const takesOver = flags.has('old-cluster-is-gone');
  const [needed, named] = [new Set<string>(), new Set<string>()];
  for await (const topic of folder.topics(manifest)) {
    for (const instance of instancesOf(topic.settings)) named.add(instance);
    // the restore reads the list again, and reports its damage
    const segments = await folder.segments(topic).catch(() => undefined);
    for (const { instance, archived, lost } of [...(segments?.values() ?? [])].flat())
      if (archived || (takesOver && !lost)) needed.add(instance);
  }
  const { tiers, unread } =
    takesOver || needed.size > 0 || flags.has('accept-loss')
      ? await openArchives(call, config, manifest, { needed, named, readers })
      : { tiers: [], unread: {} };
  Object.assign(findings.unread, unread);
  const isLatest = takesOver && flags.has('latest');
  for (const { instance, reader, manifest } of isLatest ? tiers : [])
    if (await reader.appendedAfter?.(manifest.number))
      findings.unread[instance] = 'some of its latest appends are unreadable';
  const { isReceivedKey } = await import('@robustmq/broker-mqtt/internal');
  return {
    tiers,
    takesOver,
    isLatest,
    findsDamage: flags.has('accept-loss'),
    // publishers have released their QoS 2 packet ids since, and a new message with such an id is no duplicate
    drops: new Map([['__sessions', isReceivedKey]]),
    report(unrestored) {
      findings.unrestored = unrestored;
      const isUnknown = takesOver && Object.keys(findings.unread).length > 0;
      const isIntended = unrestored.every(({ cause }) => cause === 'deleted' || cause === 'replaced');
      if (flags.has('accept-loss') || (!isUnknown && isIntended)) return;
      io.out(flags.has('json') ? `${JSON.stringify(findings)}\n` : findingsText(findings));
      const message = `snapshot ${manifest.name} was not restored, because records may be missing`;
      throw new StorageError('SEGMENT_LOST', message, {
        hint: 'Make the stores readable, choose an earlier snapshot with --at, or restore the rest with --accept-loss',
      });
    },
  };
}

function shardsText(shards: readonly ShardReport[]): string {
  const text = (ranges: RestoredShard['holes']): string =>
    ranges.flatMap(({ base, end }) => (base < end ? `${base}-${end - 1}` : [])).join(', ') || 'none';
  const rows = shards.map(({ topic, shard, logStart, holes, next }) => {
    const kept = [...holes, { base: next }].map(({ base }, at) => ({
      base: holes[at - 1]?.end ?? logStart,
      end: base,
    }));
    return [topic, shard, text(kept), text(holes), next];
  });
  return rows.length > 0 ? table(['TOPIC', 'SHARD', 'OFFSETS KEPT', 'GAPS', 'NEXT OFFSET'], rows) : '';
}

function modeText({ takesOver, isLatest, tiers }: Continuation, engines: Engines): string {
  const folders = [...engines.values()].flatMap(({ name, engine, definition }) => {
    if (engine.shelf) return `On ${name} it uses the new folder ${engine.incarnation}; delete that after the drill\n`;
    // a dry run opens no real engine
    return definition.openArchive ? `On ${name} it uses a new folder\n` : [];
  });
  if (!takesOver)
    return `This was a drill: the old cluster keeps its stores. To replace it, use --old-cluster-is-gone\n${folders.join('')}`;
  const later = isLatest
    ? 'were restored if its manifest or write-ahead objects have them, except those of Kafka transactions'
    : 'were not restored. Once the node starts, later snapshots can no longer restore them either';
  return tiers
    .filter(({ manifest }) => manifest.writtenAt > 0)
    .map(({ instance }) => `Took over ${instance}. Its records from after the snapshot ${later}\n`)
    .join('');
}

function linksText(config: Config): string {
  const settings = [
    ...(config.meta.addrs?.length ? ['meta.addrs'] : []),
    ...clientPorts(config).flatMap(({ path, advertised }) => (advertised ? dotted([...path, 'advertised']) : [])),
    ...config.brokers.flatMap(({ name, config: { bridges } }) =>
      Array.isArray(bridges) && bridges.length > 0 ? `brokers.${name}.bridges` : [],
    ),
  ];
  if (settings.length === 0) return '';
  return `Before you start the drill, make sure that these settings do not lead to production: ${[...new Set(settings)].join(', ')}\n`;
}

function findingsText({ unrestored, unread }: Findings): string {
  const rows = unrestored.map(({ topic, shard, base, end, cause }) => {
    return [topic, shard, end === undefined ? `from ${base}` : `${base}-${end - 1}`, CAUSES[cause]];
  });
  const stores = Object.entries(unread).map(([instance, why]) => `Could not tell what ${instance} holds: ${why}\n`);
  return stores.join('') + (rows.length > 0 ? table(['TOPIC', 'SHARD', 'NOT RESTORED', 'WHY'], rows) : '');
}

function settingsText(topics: readonly TopicRestored[]): string {
  const absent = new Set(topics.flatMap(({ formerEngine = [] }) => formerEngine));
  // a restore never has the journal, and topics return to it by themselves
  absent.delete('journal');
  const shown = topics
    .filter(({ internal }) => !internal)
    .map(({ name, changed = [] }) => ({
      name,
      changed: changed.filter(({ setting, was }) => setting !== 'engine' || was !== 'journal'),
    }));
  const absentStores = new Set(topics.flatMap(({ formerTableStore = [] }) => formerTableStore));
  return [
    ...[...absent].map((engine) => `No engine ${engine} is configured: its topics follow the rules and defaults\n`),
    ...[...absentStores].map((store) => `No engine ${store} is configured for tables: they are turned off\n`),
    changedText(shown),
  ].join('');
}

function startText({ meta, data }: Config, topics: readonly TopicRestored[]): string {
  const isCluster = meta.use === 'raft' || (meta.addrs ?? []).length > 0;
  const start = `Start with: robust-server ${isCluster ? 'cluster init' : 'start'} --data ${data} and the same configuration\n`;
  if (isCluster || !topics.some(({ formerEngine }) => formerEngine === 'journal')) return start;
  return `${start}That runs a single node. Its topics return to the journal once \`cluster init\` makes it a cluster\n`;
}
