import { h } from 'preact';
import type { SnapshotJson } from '../src/features/snapshots/snapshot-routes.ts';
import type { NodeStatus } from '../src/node/readiness.ts';
import { call, url, useJson } from './api.ts';
import { Field, Form, type Values } from './form.ts';
import { size } from './format.ts';
import { card, note, row, type View } from './layout.ts';

const NO_LOCATION =
  'No snapshot location is configured. In robust.yaml, set snapshots.dir to a directory, or snapshots.engine to an instance of s3 or azure. Then restart the node.';

export function BackupCard(): View {
  const { data, error } = useJson<NodeStatus>('status.json');
  // an outdated figure would understate the loss
  const backup = error === undefined ? data?.backup : undefined;
  if (backup === undefined) return undefined;
  const tone = backup.isAtRisk ? 'bad' : backup.lossMs === undefined ? 'muted' : 'good';
  const kept = backup.keptBytes && note(`Stores keep ${size(backup.keptBytes)} of deleted records for it.`);
  return card('Backup', note(`Lost if every disk died now: ${backup.detail}.`, tone), kept);
}

export function snapshotCard(): View {
  return card(
    'Snapshot',
    note('A snapshot is an incremental backup of all topics and metadata. Keep this page open until it is complete.'),
    h(
      Form,
      { action: 'Take a snapshot', submit },
      row(h(Field, { label: 'Snapshot name', name: 'name', placeholder: 'the current time' })),
    ),
  );
}

async function submit({ name = '' }: Values): Promise<string> {
  try {
    const taken = await call<SnapshotJson>('POST', url(['snapshots']), name.trim() ? { name: name.trim() } : {});
    return `Took the snapshot ${taken.name}: ${size(taken.bytes)}, of which ${size(taken.newBytes)} are new.`;
  } catch (error) {
    throw error instanceof Error && error.name === 'SNAPSHOTS_OFF' ? new Error(NO_LOCATION) : error;
  }
}
