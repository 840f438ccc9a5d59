/** Formats cluster status for display. */

import { formatUnit, hasRole, NODE_ROLES } from '@robustmq/core/internal/cli';
import type { DrainProgress, ShardsOnNode, TopicSegments } from '@robustmq/core/internal/cluster';
import { buildName } from '../../../build-name.ts';
import { roughSize } from '../../../cli/progress.ts';
import { rangesText, table } from '../../../cli/table.ts';
import { formatText } from '../../../node/format-status.ts';
import type { ClusterJson } from '../cluster-routes.ts';

/** Clock skew below this is not shown: heartbeats are sent twice a second and take time to arrive. */
const CLOCK_SKEW_MS = 10_000;

type MetaJson = NonNullable<ClusterJson['meta']>;

export function statusText(cluster: ClusterJson): string {
  const { asked, controller, nodes, moving, onlyCopies, meta } = cluster;
  // scripts read the columns by position, so this one appears only in clusters that use the setting
  const hasMachines = nodes.some(({ machine }) => machine !== undefined);
  const machineColumn = (text: string): string[] => (hasMachines ? [text] : []);
  const rows = nodes.map(
    ({
      id,
      state,
      impaired,
      version,
      commit,
      shards,
      aheadMs = 0,
      listeners,
      roles = NODE_ROLES,
      machine = '',
      zone = '',
      isDisposable,
    }) => {
      const member = meta?.members.find((one) => one.id === id);
      const duties = [
        ...(isDisposable === true ? ['disposable'] : []),
        ...(id === controller ? ['controller'] : []),
        ...(member === undefined ? [] : [id === meta?.leader ? 'metadata leader' : memberText(member)]),
      ];
      const clock = Math.abs(aheadMs) < CLOCK_SKEW_MS ? '' : `${aheadMs > 0 ? '+' : ''}${Math.round(aheadMs / 1000)} s`;
      const kafka = listeners['brokers.kafka.port'];
      const at = kafka === undefined ? '' : `${kafka.host}:${kafka.port}`;
      const isRunning = state === 'up' || state === 'draining';
      return [
        id === asked ? `${id} *` : id,
        impaired === undefined ? state : `${state}, ${impaired} impaired`,
        buildName({ version, commit }),
        shards,
        clock || (isRunning ? 'ok' : ''),
        at,
        ...machineColumn(machine),
        zone,
        state === 'removed' ? '' : roles.join(','),
        duties.join(', '),
      ];
    },
  );
  const lines = [
    table(
      ['NODE', 'STATE', 'VERSION', 'SHARDS', 'CLOCK', 'KAFKA', ...machineColumn('MACHINE'), 'ZONE', 'ROLES', 'DUTIES'],
      rows,
    ),
    '* the node that responded\n',
  ];
  if (meta !== undefined) lines.push(noLeaderText(meta));
  for (const { id, drain } of nodes)
    if (drain !== undefined)
      lines.push(
        `\nNode ${id} is ${drain.isDecommission ? 'being decommissioned' : 'draining'}: ${drainText(drain)}.\n`,
      );
  for (const { id, state, isDecommissioning } of nodes)
    if (state === 'down' && isDecommissioning === true)
      lines.push(
        `\nNode ${id} was stopped for its decommission. Remove it, or start it again if \`cluster remove\` refuses.\n`,
      );
  lines.push(replacementsText(cluster));
  if (cluster.disposable !== undefined)
    lines.push(`\nDisposable brokers: ${cluster.disposable.joined} joined, ${cluster.disposable.removed} removed.\n`);
  if (cluster.format !== undefined) lines.push(`\nFormat: ${formatText(cluster.format)}.\n`);
  lines.push(disksText(cluster), replicasText(cluster));
  if (moving > 0) lines.push(`\n${moving} shards are moving to another node.\n`);
  lines.push(waitingText(cluster));
  if (onlyCopies === undefined)
    lines.push('\nCannot list data stored on only one node while the metadata is unavailable.\n');
  else if (onlyCopies.length > 0)
    lines.push(
      `\nStored on only one node:\n${table(
        ['NODE', 'TOPIC', 'SHARDS', 'BYTES WITHOUT OPEN SEGMENTS'],
        onlyCopies.map(({ node, topic, shards, bytes }) => [
          node,
          topic,
          rangesText(shards),
          formatUnit('bytes', bytes),
        ]),
      )}`,
    );
  return lines.join('');
}

export function drainText({
  isDecommission,
  shardsLeft,
  segmentsLeft,
  risks,
  canStop,
  canRemove,
}: DrainProgress): string {
  if (risks.length > 0) return `stopping it would cause an outage: ${risks.join('; ')}`;
  if (!canStop || segmentsLeft > 0) return `${shardsLeft} shards to move, ${segmentsLeft} segments to copy`;
  return isDecommission && canRemove ? 'it can be stopped and removed' : 'it can be stopped';
}

function replacementsText({ nodes, meta }: ClusterJson): string {
  const isVoter = (node: number): boolean | undefined => meta?.members.find(({ id }) => id === node)?.isVoter;
  const hasSpare = meta?.leader !== 0 && nodes.some(({ id, state }) => state === 'up' && isVoter(id) === false);
  const lines: string[] = [];
  for (const { id, state, segmentsAtRisk, isRestoring, isUnconfirmed } of nodes) {
    if (state === 'down' && hasSpare && isVoter(id) === true)
      lines.push(`\nNode ${id} is down. A learner takes its vote after meta.replaceAfterMs.\n`);
    if (segmentsAtRisk !== undefined)
      lines.push(
        `\nNode ${id} has returned with an empty disk. Replacing it would lose ${segmentsAtRisk} segments: see \`robust-server explain REJOIN_BLOCKED\`.\n`,
      );
    if (isUnconfirmed === true)
      lines.push(
        `\nNode ${id} has rejoined without its data. If it is on the right volume, run \`robust-server cluster confirm ${id}\`.\n`,
      );
    if (state !== 'down' && isRestoring === true)
      lines.push(`\nNode ${id} is taking over from a removed node. Do not stop another member yet.\n`);
  }
  return lines.join('');
}

function disksText({ nodes }: ClusterJson): string {
  const rows = nodes.flatMap(({ id, disks = [] }) =>
    disks.map(({ instance, usedBytes, freeBytes, isNearlyFull, isPartial, isRebalancing }) => [
      id,
      instance,
      roughSize(usedBytes),
      roughSize(freeBytes),
      [isNearlyFull && 'nearly full', isPartial && 'still measuring', isRebalancing && 'receiving replicas']
        .filter(Boolean)
        .join(', '),
    ]),
  );
  return rows.length === 0 ? '' : `\nJournal disks:\n${table(['NODE', 'ENGINE', 'SEALED', 'FREE', 'NOTES'], rows)}`;
}

function waitingText({ nodes, waiting }: ClusterJson): string {
  const section = (found: readonly ShardsOnNode[]): string =>
    found.length === 0 ? '' : `\nWaiting for a node that is down:\n${shardTable(found)}`;
  if (nodes.some((node) => (node.state === 'up' || node.state === 'draining') && hasRole(node, 'broker')))
    return section(waiting);
  // the last disposable broker remains the owner of its shards, even after its removal, but any broker can take them
  const permanent = new Set(nodes.flatMap(({ id, isDisposable }) => (isDisposable === true ? [] : id)));
  const needTheirNode = waiting.filter(({ node }) => permanent.has(node));
  return `\nNo broker is running, so no topic is served. Start a node with the role broker.\n${section(needTheirNode)}`;
}

function replicasText({ replicas }: ClusterJson): string {
  if (replicas === undefined) return '';
  const { underReplicated, offline, lost, unreplicated } = replicas;
  const section = (title: string, found: readonly TopicSegments[]): string =>
    found.length === 0
      ? ''
      : `\n${title}\n${table(
          ['TOPIC', 'SHARDS', 'SEGMENTS'],
          found.map(({ topic, shards, segments }) => [topic, rangesText(shards), segments]),
        )}`;
  return [
    underReplicated > 0 ? `\n${underReplicated} segments are under-replicated.\n` : '',
    section('Only one replica, as configured for the topic:', unreplicated),
    section('Offline, with too few replicas on running nodes to be read:', offline),
    section('LOST with their disks. Accept the loss with `topic recover TOPIC --accept-loss`:', lost),
  ].join('');
}

export function membersText(meta: MetaJson): string {
  const rows = meta.members.map((member) => [
    member.id,
    member.address ?? '',
    member.id === meta.leader ? 'leader' : memberText(member),
  ]);
  return table(['NODE', 'ADDRESS', 'STATE'], rows) + noLeaderText(meta);
}

function noLeaderText({ leader, silentMs }: MetaJson): string {
  if (leader !== 0) return '';
  return `\nNO METADATA LEADER for ${Math.round(silentMs / 1000)} s: start members until a majority is running.\n`;
}

function memberText({ isVoter, lag, isActive }: MetaJson['members'][number]): string {
  const behind = lag === undefined ? '' : isActive === false ? ', not responding' : `, ${lag} entries behind`;
  return `${isVoter ? 'voter' : 'learner'}${behind}`;
}

function shardTable(found: readonly ShardsOnNode[]): string {
  return table(
    ['NODE', 'TOPIC', 'SHARDS'],
    found.map(({ node, topic, shards }) => [node, topic, rangesText(shards)]),
  );
}
