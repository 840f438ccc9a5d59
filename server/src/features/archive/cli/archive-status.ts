import type { Amount, ManifestStatus, ShardArchiveStatus } from '@robustmq/core/internal/archive';
import { formatUnit, messageWithHint } from '@robustmq/core/internal/cli';
import { ADMIN_FLAG, type Command, JSON_FLAG, printResult } from '../../../cli/command.ts';
import { roughSize } from '../../../cli/progress.ts';
import { table } from '../../../cli/table.ts';
import type { ArchiveJson } from '../archive-routes.ts';
import { forecastText } from './forecast-text.ts';
import { fetchArchiveStatus, sumOf, WAIT_FLAG, waitForMoves } from './moves.ts';
import { additionsText } from './restore-text.ts';

const MAX_ROWS = 20;

export const archiveStatus: Command = {
  name: 'archive status',
  summary: 'Show segments that are waiting to be archived, being copied, failed, or archived',
  operands: '[TOPIC]',
  flags: {
    ...ADMIN_FLAG,
    all: { help: `Show every shard instead of at most ${MAX_ROWS}` },
    'skip-check': { help: 'Do not read the stores; for scripts that poll' },
    wait: WAIT_FLAG,
    json: JSON_FLAG,
  },
  notes: [
    'Without TOPIC, shows the shards that have been used or had archive work since the node started.',
    'The cluster also runs a dry run of a restore, for which the command waits up to 10 s. It reads only recent records; archive verify reads all.',
  ],
  async run(call) {
    if (call.flags.has('wait')) await waitForMoves(call);
    const status = await fetchArchiveStatus(call, !call.flags.has('skip-check'));
    const { check = { topics: [], error: { message: 'the stores were not checked' } } } = status;
    return printResult(call, status, () => describeStatus({ ...status, check }, call.flags.has('all')));
  },
};

export function describeStatus(status: ArchiveJson, isAll: boolean): string {
  const { shards, shardsNotOpen, manifests, silent = [] } = status;
  const shown = isAll || shards.length <= MAX_ROWS ? shards : shards.toSorted(worstFirst).slice(0, MAX_ROWS);
  const rows = shown.map((shard) => [
    shard.topic,
    shard.shard,
    shard.to === 'none' ? '(its engine)' : shard.to,
    formatAmount(shard.waiting),
    shard.lagMs === 0 ? '' : formatUnit('ms', Math.round(shard.lagMs)),
    movingText(shard),
    shard.tiers?.map((tier) => `${tier.to}: ${formatAmount(tier)}`).join(', ') ?? formatAmount(shard.archived),
    formatAmount(shard.copies),
    failedText(shard),
  ]);
  if (shards.length > 1) rows.push(totalRow(shards));
  const hidden = shown === shards ? '' : `The ${MAX_ROWS} shards furthest behind are shown; --all shows each.\n`;
  const missing = silent.map((node) => `Node ${node} did not respond: its shards are missing.\n`).join('');
  const head = ['TOPIC', 'SHARD', 'TO', 'WAITING', 'LATE BY', 'MOVING', 'ARCHIVED', 'COPIES', 'FAILED'];
  const idle = shardsNotOpen === 0 ? '' : `${shardsNotOpen} shards have not been used since startup.\n`;
  const written = manifests.map(manifestText).join('') + forecastText(status, isAll ? Infinity : MAX_ROWS);
  return `${rows.length === 0 ? 'No shard in use is archived.\n' : table(head, rows)}${hidden}${missing}${idle}${written}`;
}

function worstFirst(a: ShardArchiveStatus, b: ShardArchiveStatus): number {
  return Number(b.failed !== undefined) - Number(a.failed !== undefined) || b.waiting.bytes - a.waiting.bytes;
}

function totalRow(shards: readonly ShardArchiveStatus[]): string[] {
  const sum = (of: 'waiting' | 'archived' | 'copies'): string => formatAmount(sumOf(shards.map((shard) => shard[of])));
  const failing = shards.filter(({ failed }) => failed !== undefined).length;
  return [
    '(total)',
    `${shards.length}`,
    '',
    sum('waiting'),
    '',
    '',
    sum('archived'),
    sum('copies'),
    `${failing || ''}`,
  ];
}

function formatAmount({ segments, bytes }: Amount): string {
  return segments === 0 ? '0' : `${segments} (${roughSize(bytes)})`;
}

function movingText({ moving }: ShardArchiveStatus): string {
  if (moving === undefined) return '';
  const { base, end, bytes, ofBytes, to } = moving;
  return `${base}-${end} to ${to}: ${roughSize(bytes)} of ${roughSize(ofBytes)}`;
}

function failedText({ failed }: ShardArchiveStatus): string {
  if (failed === undefined) return '';
  return `${failed.code}: ${messageWithHint(failed)}; retrying in ${formatUnit('ms', failed.retryInMs)}`;
}

function manifestText(status: ManifestStatus): string {
  const { instance, number, writtenAt, additions, segments, bytes, isBehind, error } = status;
  const when = number === 0 ? 'none yet' : `number ${number} of ${new Date(writtenAt).toISOString()}`;
  const behind = isBehind && number > 0 && additions === undefined ? ', out of date' : '';
  const errorText = error === undefined ? '' : `; ${error.code}: ${messageWithHint(error)}`;
  return `Manifest of ${instance}: ${when}${additionsText(additions)}${behind}; ${segments} ${segments === 1 ? 'segment' : 'segments'}, ${roughSize(bytes)}${errorText}\n`;
}
