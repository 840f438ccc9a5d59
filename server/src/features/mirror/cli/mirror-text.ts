import type { MirroredTopicStatus } from '@robustmq/broker-kafka/internal/mirror';
import { printable, table } from '../../../cli/table.ts';
import type { MirrorJson, SourceJson } from '../mirror-json.ts';

const LAG = ['LAG (RECORDS)', 'LAG (SECONDS)'];

export function statusText({ sources, topics }: MirrorJson, withShards: boolean): string {
  if (sources.length + topics.length === 0) return 'No mirrors. Add a Kafka cluster to sources in the configuration.\n';
  const sourceRows = sources.map(({ name, state, clusterId = '-', schemas }) => [
    name,
    state,
    clusterId,
    schemas?.state ?? '-',
  ]);
  const topicRows = topics.map((one) => [one.topic, one.source, one.state, ...lagOf(one)]);
  return [
    sources.length > 0 && table(['SOURCE', 'STATE', 'CLUSTER', 'SCHEMAS'], sourceRows),
    topics.length > 0 ? table(['TOPIC', 'SOURCE', 'STATE', ...LAG], topicRows) : 'No mirrored topics yet.\n',
    withShards && topics.map(shardsText).join(''),
    [...sources.map(sourceNotes), ...topics.map(topicNotes)].join(''),
  ]
    .filter(Boolean)
    .join('\n');
}

function lagOf({ lagRecords, lagSeconds }: Pick<MirroredTopicStatus, 'lagRecords' | 'lagSeconds'>): unknown[] {
  return [lagRecords ?? '-', lagSeconds?.toFixed(1) ?? '-'];
}

function shardsText({ shards }: MirroredTopicStatus): string {
  const rows = shards.map((one) => [
    one.shard,
    one.node,
    one.end ?? '-',
    one.sourceEnd ?? '-',
    ...lagOf(one),
    one.error ?? '',
  ]);
  return rows.length === 0 ? '' : table(['SHARD', 'NODE', 'END', 'SOURCE END', ...LAG, 'ERROR'], rows);
}

function sourceNotes({ name, error, groupsError, skipped, unmatched, notCopied = [], schemas }: SourceJson): string {
  const ids = schemas?.ambiguousIds.join(', ');
  return notes(name, [
    error,
    groupsError && `some positions are not copied: ${groupsError}`,
    ...skipped.map(({ topic, reason }) => `topic ${topic} is not mirrored: ${reason}`),
    ...unmatched.map((pattern) => `no topic matches "${pattern}". The only wildcards are * and ?`),
    notCopied.length > 0 && `not copied: ${notCopied.join('; ')}`,
    schemas?.error,
    ids && `these ids belong to other schemas here: ${ids}`,
    schemas?.state === 'off' &&
      schemas.isFollowed &&
      'schemas are copied only in import mode: robust-server schema mode --set import',
    ...(schemas?.refused ?? []).map(({ subject, reason }) => `subject ${subject} lacks ${reason}`),
  ]);
}

function topicNotes({ topic, stop, skipped = [], error, settingsNotTaken }: MirroredTopicStatus): string {
  return notes(topic, [
    stop && `stopped (${stop.cause}): ${stop.message}`,
    ...skipped.map(
      ({ shard, from, to }) =>
        `skipped ${to - from === 1 ? `offset ${from}` : `offsets ${from} to ${to - 1}`} of shard ${shard}`,
    ),
    error,
    ...settingsNotTaken.map(({ name, value, reason }) => `${name}=${value} is not taken over: ${reason}`),
  ]);
}

function notes(name: string, all: readonly (string | false | undefined)[]): string {
  return all.map((note) => (note ? `${name}: ${printable(note)}\n` : '')).join('');
}
