import { isIPv6 } from 'node:net';
import { RobustError, systemClock } from '@robustmq/core';
import type { Config } from '@robustmq/core/internal/config';
import {
  allSnapshotsIn,
  describingClusters,
  folderOf,
  foldersIn,
  isDamageRecorded,
  onlyFolder,
  pruneSnapshots,
  type SnapshotFolder,
  type SnapshotManifest,
  snapshotsIn,
  surplusSnapshots,
  verifySnapshot,
} from '@robustmq/core/internal/snapshot';
import { SNAPSHOTS } from '../../../admin/paths.ts';
import { AdminClient } from '../../../cli/admin-client.ts';
import { UNASKED_YES_FLAG } from '../../../cli/ask.ts';
import { ADMIN_FLAG, type Call, type Command, EXIT, JSON_FLAG, printResult } from '../../../cli/command.ts';
import { integerFlag, usage } from '../../../cli/parse.ts';
import { roughSize, type ShowProgress, withProgress } from '../../../cli/progress.ts';
import { SYSTEM_DEPENDENCIES } from '../../../cli/system-dependencies.ts';
import { table } from '../../../cli/table.ts';
import type { NodeStatus } from '../../../node/readiness.ts';
import { pluralize } from '../../cost/format.ts';
import { type SnapshotJson, type SnapshotLine, snapshotJson } from '../snapshot-routes.ts';
import { choose, restore } from './restore.ts';
import { interruptible, STORE_FLAGS, withSnapshot, withStore } from './store.ts';

const BY_NAME = { operands: 'NAME', flags: STORE_FLAGS } as const;
const STATUS_TIMEOUT_MS = 10_000;

const create: Command = {
  name: 'snapshot create',
  summary: 'Take a snapshot of the running node or cluster: topics, groups, sessions, users',
  operands: '[NAME]',
  flags: {
    full: { help: 'Read and store everything again, including data that earlier snapshots have stored' },
    ...ADMIN_FLAG,
    json: JSON_FLAG,
  },
  notes: [
    'The node writes the snapshot to its configured snapshots.dir or snapshots.engine. NAME defaults to the current time.',
  ],
  async run(call) {
    const body = { name: call.operands[0], full: call.flags.has('full'), progress: true };
    const taken = await interruptible(call, () =>
      withProgress(call.io, (showProgress) =>
        followProgress(new AdminClient(call).lines(SNAPSHOTS, body), showProgress),
      ),
    );
    const { name, topicCount, bytes, newBytes } = taken;
    const text = `Took snapshot ${name}: ${topicCount} topics, ${roughSize(bytes)}; ${roughSize(newBytes)} stored\n`;
    const reused = body.full ? '' : ', including those reused from earlier snapshots';
    return printResult(call, taken, () => `${text}Not verified: \`snapshot verify\` reads all its files${reused}\n`);
  },
};

async function followProgress(lines: AsyncIterable<string>, showProgress: ShowProgress): Promise<SnapshotJson> {
  let cause: unknown;
  try {
    for await (const text of lines) {
      const line: SnapshotLine = JSON.parse(text);
      if ('snapshot' in line) return line.snapshot;
      if ('error' in line) throw new RobustError(line.error.code, line.error.message, line.error);
      const { shardsDone, shards, bytes, newBytes } = line.progress;
      showProgress(
        `${shardsDone} of ${shards} shards, ${roughSize(bytes)}; ${roughSize(newBytes)} stored`,
        shardsDone / shards,
      );
    }
  } catch (error) {
    if (error instanceof RobustError) throw error;
    cause = error;
  }
  throw new RobustError('ADMIN_UNREACHABLE', 'the connection to the node was lost before the snapshot finished', {
    hint: 'Take the snapshot again; data that was already stored is reused',
    cause,
  });
}

const ls: Command = {
  name: 'snapshot ls',
  summary: 'List the snapshots in a directory or bucket, oldest first',
  flags: STORE_FLAGS,
  run: (call) =>
    withStore(call, async (store) => {
      const all = (await allSnapshotsIn(await foldersIn(store, call.flags.get('cluster')))).map(
        ({ folder: { cluster }, name, manifest }) =>
          manifest instanceof RobustError ? { name, cluster, problem: manifest.code } : snapshotJson(manifest),
      );
      const rows = all.map((one) =>
        'problem' in one
          ? [one.name, one.problem, '', '', '', one.cluster]
          : [one.name, one.takenAt, one.topicCount, roughSize(one.bytes), roughSize(one.newBytes), one.cluster],
      );
      const marks = all.map((one) => ('staleShards' in one ? pluralize(one.staleShards ?? 0, 'stale shard') : ''));
      const head = ['NAME', 'TAKEN', 'TOPICS', 'SIZE', 'ADDED', 'CLUSTER'];
      if (marks.some(Boolean)) {
        head.push('INCOMPLETE');
        for (const [at, mark] of marks.entries()) rows[at]?.push(mark);
      }
      return printResult(call, { snapshots: all }, () =>
        all.length === 0 ? `There is no snapshot in ${store.where}\n` : table(head, rows),
      );
    }),
};

const verify: Command = {
  name: 'snapshot verify',
  summary: 'Read every byte of a snapshot and check it against its checksums',
  operands: '[NAME]',
  flags: { latest: { help: 'Verify the snapshot that `snapshot restore --latest` would use' }, ...STORE_FLAGS },
  run: (call) =>
    withStore(call, async (store) => {
      if (call.operands.length > 0 === call.flags.has('latest'))
        throw usage(verify, 'snapshot verify needs NAME or --latest');
      const {
        folder,
        manifest,
        damaged: [newer],
      } = await choose(call, store, Number.POSITIVE_INFINITY);
      // this throws, unless the damage has passed
      if (newer !== undefined) await (await folderOf(store, newer, call.flags.get('cluster'))).manifest(newer);
      const { name } = manifest;
      const damage = await withProgress(call.io, (showProgress) =>
        verifySnapshot(folder, manifest, (bytes) => {
          call.io.signal.throwIfAborted();
          showProgress(`${roughSize(bytes)} of ${roughSize(manifest.bytes)} checked`, bytes / manifest.bytes);
        }),
      );
      const isScheduled = manifest.scheduled !== undefined;
      if (damage.length > 0) {
        const lines = damage.map(({ what, problem }) => `${what}: ${problem}\n`).join('');
        const isRecorded = isDamageRecorded(folder);
        const remedy = isScheduled ? 'delete the newest scheduled snapshot' : 'take the next one with --full';
        const advice = isRecorded
          ? 'Other snapshots may share these files, but the next one will not reuse them'
          : `That could not be recorded in the store, so the next snapshot may reuse these files. Verify again with write access, or ${remedy}`;
        printResult(call, { name, damage, isRecorded }, () => `${lines}Snapshot ${name} is damaged. ${advice}\n`);
        return EXIT.failed;
      }
      const gaps = isScheduled ? await gapsOf(folder, manifest) : undefined;
      const { stale = [], archivedRanges = 0 } = gaps ?? {};
      const verdict = stale.length > 0 ? 'is incomplete' : archivedRanges > 0 ? 'is partly verified' : 'is intact';
      printResult(call, { name, damage, ...gaps }, () =>
        [
          ...stale.map((shard) => `${shard}: stale, because the snapshot could not read it\n`),
          `Snapshot ${name} ${verdict}: ${manifest.topicCount} topics, ${roughSize(manifest.bytes)}\n`,
          archivedRanges > 0
            ? `Its own files match their checksums. Not read: ${pluralize(archivedRanges, 'range')} left to archives. Run archive verify, or a drill\n`
            : '',
        ].join(''),
      );
      return stale.length === 0 ? EXIT.ok : EXIT.failed;
    }),
};

/** What the files of a scheduled snapshot do not hold. */
async function gapsOf(folder: SnapshotFolder, manifest: SnapshotManifest) {
  const stale: string[] = [];
  let archivedRanges = 0;
  for await (const topic of folder.topics(manifest)) {
    for (const [at, shard] of topic.shards.entries()) if ('staleSince' in shard) stale.push(`${topic.name}/${at}`);
    archivedRanges += [...(await folder.segments(topic)).values()].flat().filter(({ archived }) => archived).length;
  }
  return { stale, archivedRanges };
}

const remove: Command = {
  name: 'snapshot delete',
  summary: 'Delete a snapshot, and the data that no other snapshot needs',
  ...BY_NAME,
  flags: { ...STORE_FLAGS, yes: UNASKED_YES_FLAG },
  run: (call) => withSnapshot(call, (folder, name) => pruneAndPrint(folder, [name], call)),
};

const prune: Command = {
  name: 'snapshot prune',
  summary: 'Delete the leftovers of interrupted snapshots and, with --keep, the oldest snapshots',
  flags: {
    keep: { value: 'N', help: 'Delete all but the newest N manual snapshots' },
    scheduled: { help: 'With --keep: also count and delete scheduled snapshots' },
    yes: UNASKED_YES_FLAG,
    ...STORE_FLAGS,
  },
  notes: [
    'If the store holds several clusters, it prunes the cluster of the local node that runs with this configuration.',
  ],
  async run(call) {
    const keep = integerFlag(call, prune, 'keep');
    if (keep === 0)
      throw usage(prune, '--keep must be 1 or more', 'To delete the last snapshot, use `snapshot delete`.');
    return withStore(call, async (store, config) => {
      const folders = await foldersIn(store, call.flags.get('cluster'));
      const running = folders.length > 1 && !call.flags.has('dir') ? await runningCluster(call, config) : undefined;
      const own = folders.find(({ cluster }) => cluster === running);
      const folder = own ?? (await describingClusters(folders, () => onlyFolder(folders)));
      if (folder === undefined)
        return printResult(call, { deleted: [], files: 0 }, () => 'There is nothing to delete\n');
      if (keep === undefined) return pruneAndPrint(folder, [], call);
      // skip snapshots with an unreadable manifest, because their age is unknown
      const dated = (await snapshotsIn([folder]))
        .flatMap(({ manifest }) => (manifest instanceof RobustError ? [] : manifest))
        .filter(({ scheduled }) => scheduled === undefined || call.flags.has('scheduled'));
      const { names, damaged } = await surplusSnapshots(folder, dated, keep);
      return pruneAndPrint(folder, names, call, damaged);
    });
  },
};

export const snapshotCommands: readonly Command[] = [create, ls, verify, restore, remove, prune];

/**
 * Returns the cluster id of the node at this configuration's admin port. The `data` setting is not used, because after
 * `restore --data` the configuration file still points to the old directory. ROBUST_ADMIN_URL is not used either,
 * because it may be left over from work on another cluster.
 */
async function runningCluster({ io }: Call, { admin }: Config): Promise<string | undefined> {
  const host = { '0.0.0.0': '127.0.0.1', '::': '::1' }[admin.host] ?? admin.host;
  const url = `${admin.tls === undefined ? 'http' : 'https'}://${isIPv6(host) ? `[${host}]` : host}:${admin.port}`;
  const timeout = new AbortController();
  const timer = systemClock.timer(STATUS_TIMEOUT_MS, () => timeout.abort());
  const signal = AbortSignal.any([io.signal, timeout.signal]);
  const node = new AdminClient({ flags: new Map([['admin', url]]), io: { ...io, signal } });
  // without a response, the caller requires --cluster
  const status = await node.get<NodeStatus>('/status.json').catch(() => undefined);
  timer.cancel();
  return status?.clusterId;
}

async function pruneAndPrint(
  folder: SnapshotFolder,
  names: readonly string[],
  call: Call,
  damaged: readonly string[] = [],
): Promise<number> {
  const files = await withProgress(call.io, (showProgress) =>
    pruneSnapshots(folder, names, {
      ...SYSTEM_DEPENDENCIES,
      signal: call.io.signal,
      progress: (done, of) => showProgress(`${done} of ${of} files deleted`, done / of),
    }),
  );
  const lines = [...names.map((name) => `Deleted snapshot ${name}\n`), `Deleted ${files} unused files\n`];
  for (const name of damaged) lines.push(`Snapshot ${name} is damaged, so it was not counted\n`);
  return printResult(call, { deleted: names, files, ...(damaged.length > 0 && { damaged }) }, () => lines.join(''));
}
