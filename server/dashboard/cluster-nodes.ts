import type { NodeInCluster } from '@robustmq/core/internal/cluster';
import { h } from 'preact';
import type { ClusterSummaryJson } from '../src/features/cluster/cluster-routes.ts';
import { build, count, size } from './format.ts';
import { badge, note, type Tone, table, type View } from './layout.ts';

type Column = (node: NodeInCluster) => View;

/** meta, broker and journal */
const ROLE_COUNT = 3;

const TONES: Readonly<Record<NodeInCluster['state'], Tone>> = {
  up: 'good',
  draining: 'warn',
  down: 'bad',
  removed: 'muted',
};

export function nodeTable(cluster: ClusterSummaryJson, action?: Column): View {
  const { asked, nodes, controller, meta, disposable, format } = cluster;
  const columns: Record<string, Column> = {
    Node: ({ id }) => (id === asked ? `${id} (this node)` : id),
    State: stateOf,
    Roles: rolesOf,
    ...(nodes.some(({ machine }) => machine) && { Machine: ({ machine }) => machine }),
    ...(nodes.some(({ zone }) => zone) && { Zone: ({ zone }) => zone }),
    Leads: ({ id }) => [id === controller && 'placement', id === meta?.leader && 'metadata'].filter(Boolean).join(', '),
    'Journal disk': ({ disks = [] }) => disks.map((disk) => diskUse(disk, disks.length > 1)),
    Version: build,
    '#Shards': ({ shards }) => count(shards),
    ...(action && { '#': action }),
  };
  return [
    table(nodes, columns, 'No node has registered yet.', ({ id }) => id),
    disposable && note(`Disposable brokers: ${count(disposable.joined)} joined, ${count(disposable.removed)} removed.`),
    format && note(`Format: ${format.current}.${awaited(format)}`),
  ];
}

function awaited({ highest, waitsFor }: NonNullable<ClusterSummaryJson['format']>): string {
  return waitsFor.length === 0 ? '' : ` It rises to ${highest} once these nodes are upgraded: ${waitsFor.join(', ')}.`;
}

function stateOf({ state, impaired, isDecommissioning }: NodeInCluster): View {
  if (impaired !== undefined) return badge(`${impaired} impaired`, 'bad');
  return badge(state === 'draining' && isDecommissioning ? 'decommissioning' : state, TONES[state]);
}

function rolesOf({ roles, isDisposable }: NodeInCluster): string {
  if (isDisposable) return 'disposable broker';
  return roles === undefined || roles.length === ROLE_COUNT ? 'all' : roles.join(', ');
}

type Disk = NonNullable<NodeInCluster['disks']>[number];

function diskUse(disk: Disk, showsInstance: boolean): View {
  const parts = [
    `${showsInstance ? `${disk.instance}: ` : ''}${size(disk.usedBytes)} sealed`,
    `${size(disk.freeBytes)} free`,
    disk.isNearlyFull && 'nearly full',
    disk.isPartial && 'still measuring',
    disk.isRebalancing && 'receiving replicas',
  ];
  return h('div', { class: disk.isNearlyFull ? 'warn' : '' }, parts.filter(Boolean).join(', '));
}
