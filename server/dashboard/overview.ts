import { h } from 'preact';
import { useContext } from 'preact/hooks';
import type { ClusterJson } from '../src/admin/cluster-routes.ts';
import type { Events } from '../src/admin/event-routes.ts';
import { url, useJson } from './api.ts';
import { Chart, type ChartProps } from './chart.ts';
import { count, duration, size } from './format.ts';
import { card, note, type Tone, table, type View, whenLoaded } from './layout.ts';
import { type Live, LiveContext } from './live.ts';

const CHARTS: readonly ChartProps[] = [
  { title: 'Records/s', lines: { written: 'writtenRecords' }, format: count },
  { title: 'Bytes/s', lines: { written: 'writtenBytes', read: 'readBytes' }, format: size },
  {
    title: 'Connections',
    lines: {
      MQTT: 'mqttConnections',
      Kafka: 'kafkaConnections',
      AMQP: 'amqpConnections',
      RocketMQ: 'rocketmqConnections',
    },
    format: count,
  },
  { title: 'Archive throughput', lines: { moved: 'movedBytes' }, format: size },
  { title: 'Event loop', lines: { busy: 'busy' }, format: (share) => `${count(100 * share)} %` },
  { title: 'Memory', lines: { resident: 'residentBytes' }, format: size },
];

export function Overview(): View {
  const { status, isLost } = useContext(LiveContext);
  if (status === undefined) return note('Loading…');
  const listeners = status.listeners.map(({ protocol, host, port }) => `${protocol} ${host}:${port}`);
  const charts = CHARTS.map((chart) => h(Chart, chart));
  return [
    h('h1', null, `Node ${status.nodeId}`),
    !isLost && card('Needs attention', attention(status)),
    status.isCluster && h(Cluster, null),
    h('div', { class: 'grid' }, charts),
    note([`RobustMQ ${status.version}`, `up for ${duration(status.uptimeMs)}`, ...listeners].join(' · ')),
  ];
}

/** A short status text and its color. */
export function statusBadge({ status, isLost }: Live): readonly [text: string, kind: Tone] {
  if (isLost) return ['Not responding', 'bad'];
  if (status === undefined) return ['Connecting', 'muted'];
  if (!status.ready) return ['Not ready', 'bad'];
  return status.warnings.length === 0 ? ['Ready', 'good'] : ['Ready, with warnings', 'warn'];
}

/** Uses the same wording as `/readyz`. */
function attention({ ready, problems, warnings, moreProblems }: Events['status']): View {
  if (ready && warnings.length === 0) return note('Nothing: the node is ready.', 'good');
  return [
    problems.map(({ code, where, detail }) => note(`${code} ${where}: ${detail}`, 'bad')),
    warnings.map(({ code, where, detail }) => note(`warning: ${code} ${where}: ${detail}`, 'warn')),
    moreProblems > 0 && h('a', { href: 'readyz' }, `${count(moreProblems)} more`),
  ];
}

function stateOf({ state, impaired, drain }: ClusterJson['nodes'][number]): string {
  if (impaired !== undefined) return `${impaired} impaired`;
  if (drain === undefined) return state;
  const left = drain.risks[0] ?? `${count(drain.shardsLeft)} shards and ${count(drain.segmentsLeft)} segments left`;
  const isDone = drain.canStop && drain.segmentsLeft === 0;
  return `${drain.isDecommission ? 'decommissioning' : state}: ${isDone ? 'can be stopped' : left}`;
}

type Disk = NonNullable<ClusterJson['nodes'][number]['disks']>[number];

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

function Cluster(): View {
  const nodes = whenLoaded(useJson<ClusterJson>(url(['cluster'])), (cluster) => [
    table(cluster.nodes, {
      Node: ({ id }) => (id === cluster.asked ? `${id} (this node)` : id),
      State: (node) => h('span', { class: node.state === 'up' && !node.impaired ? 'good' : 'bad' }, stateOf(node)),
      Roles: ({ roles, isDisposable }) => (isDisposable ? 'disposable broker' : (roles?.join(', ') ?? 'all')),
      Machine: ({ machine }) => machine,
      Zone: ({ zone }) => zone,
      Leads: ({ id }) =>
        [id === cluster.controller && 'placement', id === cluster.meta?.leader && 'metadata']
          .filter(Boolean)
          .join(', '),
      'Journal disk': ({ disks = [] }) => disks.map((disk) => diskUse(disk, disks.length > 1)),
      Version: ({ version }) => version,
      '#Shards': ({ shards }) => count(shards),
    }),
    cluster.disposable !== undefined &&
      h(
        'p',
        {},
        `Disposable brokers: ${count(cluster.disposable.joined)} joined, ${count(cluster.disposable.removed)} removed.`,
      ),
  ]);
  return card('Cluster', nodes);
}
