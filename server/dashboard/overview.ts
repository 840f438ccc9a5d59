import { h } from 'preact';
import { useContext, useMemo } from 'preact/hooks';
import type { ClusterSummaryJson } from '../src/features/cluster/cluster-routes.ts';
import type { EnginesJson, UsageJson } from '../src/features/cost/usage-routes.ts';
import type { Events } from '../src/features/dashboard/event-routes.ts';
import type { Point } from '../src/features/dashboard/history.ts';
import { url, useJson, useOnce } from './api.ts';
import { Chart, type ChartProps } from './chart.ts';
import { nodeTable } from './cluster-nodes.ts';
import { Connect } from './connect.ts';
import { count, duration, size } from './format.ts';
import { card, figures, note, type Tone, type View, whenLoaded } from './layout.ts';
import { type Live, LiveContext, useNow } from './live.ts';
import { MemoryCard } from './memory.ts';
import { LargestBacklogs } from './queues.ts';
import { BackupCard } from './snapshot.ts';

const MINUTE_MS = 60_000;

export function Overview(): View {
  const { status, isLost, points } = useContext(LiveContext);
  const plugIns = Object.keys(points?.at(-1)?.plugInConnections ?? {});
  // a chart is rebuilt whenever it gets other lines
  const charts = useMemo(() => chartsOf(plugIns).map((chart) => h(Chart, chart)), [plugIns.join()]);
  if (status === undefined) return note('Loading…');
  const listeners = status.listeners.map(({ protocol, host, port }) => `${protocol} ${host}:${port}`);
  return [
    h('h1', null, `Node ${status.nodeId}`),
    !isLost && attention(status),
    h(Figures, { point: isLost ? undefined : points?.at(-1) }),
    h(Connect, status, h('div', { class: 'grid' }, charts)),
    status.isCluster && h(Cluster, null),
    h(LargestBacklogs, null),
    !isLost && h(BackupCard, null),
    h(MemoryCard, null),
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

function Figures({ point }: { readonly point: Point | undefined }): View {
  // counting the stored bytes reads all segments, so the address changes only once a minute
  const stored = useOnce<EnginesJson>('GET', url(['engines'], { stored: Math.floor(useNow() / MINUTE_MS) })).data;
  const topics = useJson<UsageJson>(url(['usage'], { limit: 1 })).data?.total;
  const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);
  const builtIn = point && [
    point.mqttConnections,
    point.kafkaConnections,
    point.amqpConnections,
    point.rocketmqConnections,
  ];
  return figures({
    'Records/s': count(point?.writtenRecords),
    'Written/s': size(point?.writtenBytes),
    'Read/s': size(point?.readBytes),
    Connections: count(builtIn && sum([...builtIn, ...Object.values(point.plugInConnections)])),
    Topics: count(topics),
    Stored: [
      size(stored && sum(stored.engines.map(({ storedBytes = 0 }) => storedBytes))),
      stored?.silent && h('small', null, 'incomplete'),
    ],
  });
}

function chartsOf(plugIns: readonly string[]): ChartProps[] {
  const ofPlugIns = plugIns.map((name) => [name, (point: Point) => point.plugInConnections[name] ?? 0]);
  return [
    { title: 'Records/s', lines: { written: (point) => point.writtenRecords }, format: count },
    {
      title: 'Bytes/s',
      lines: { written: (point) => point.writtenBytes, read: (point) => point.readBytes },
      format: size,
    },
    {
      title: 'Connections',
      lines: {
        MQTT: (point) => point.mqttConnections,
        Kafka: (point) => point.kafkaConnections,
        AMQP: (point) => point.amqpConnections,
        RocketMQ: (point) => point.rocketmqConnections,
        ...Object.fromEntries(ofPlugIns),
      },
      format: count,
    },
    { title: 'Archive throughput', lines: { moved: (point) => point.movedBytes }, format: size },
    { title: 'Event loop', lines: { busy: (point) => point.busy }, format: (share) => `${count(100 * share)} %` },
    { title: 'Memory', lines: { resident: (point) => point.residentBytes }, format: size },
  ];
}

/** Uses the same wording as `/readyz`. */
function attention({ ready, problems, warnings, moreProblems }: Events['status']): View {
  if (ready && warnings.length === 0) return note('Nothing needs attention: the node is ready.', 'good');
  return card(
    'Needs attention',
    problems.map(({ code, where, detail }) => note(`${code} ${where}: ${detail}`, 'bad')),
    warnings.map(({ code, where, detail }) => note(`warning: ${code} ${where}: ${detail}`, 'warn')),
    moreProblems > 0 && h('a', { href: 'readyz' }, `${count(moreProblems)} more`),
  );
}

function Cluster(): View {
  const nodes = whenLoaded(useJson<ClusterSummaryJson>(url(['cluster', 'summary'])), (cluster) => nodeTable(cluster));
  return card('Cluster', nodes);
}
