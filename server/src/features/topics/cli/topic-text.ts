import { formatUnit, RobustError } from '@robustmq/core/internal/cli';
import type { Json } from '@robustmq/core/internal/config';
import { AdminClient } from '../../../cli/admin-client.ts';
import type { Call } from '../../../cli/command.ts';
import { printable, table } from '../../../cli/table.ts';
import type { TopicJson as DescribedTopic, ShardJson } from '../topic-routes.ts';
import { formatSettingValue, TOPIC_VIEWS } from './setting-flags.ts';

export interface TopicJson extends Omit<DescribedTopic, 'settings'> {
  readonly settings: { readonly [name: string]: Json };
  readonly warnings?: readonly string[];
}

export interface TopicWithShards extends TopicJson {
  readonly shards: readonly ShardJson[];
}

export function describe(topic: TopicWithShards): string {
  const settings = flatten(topic.settings).map(([path, value]) => [
    path,
    formatSettingValue(path, value),
    originOf(topic, path),
  ]);
  const segments = topic.shards.flatMap((shard) =>
    shard.segments.map((segment) => [
      shard.index,
      segment.base,
      segment.end ?? '',
      stateText(segment),
      segment.isGap ? '' : segment.instance,
      segment.epoch,
      segment.bytes,
      segment.id,
      segment.waitsFor?.join('; ') ?? '',
    ]),
  );
  const shards = topic.shards.map(({ index, owner, offsets, unavailable }) => [
    index,
    owner,
    offsets?.logStart ?? '?',
    offsets?.committed ?? '?',
    offsets?.epoch ?? '?',
    unavailable === undefined ? 'ok' : `${unavailable.code}: ${unavailable.message}`,
  ]);
  return [
    `Topic ${topic.name}, id ${topic.id}\n`,
    ...(topic.hasNoMqttName ? ['MQTT clients reach this topic only through a mapping.\n'] : []),
    ...(topic.heldBy ? [`Retention, compaction and expiry skip the messages that ${topic.heldBy} still needs.\n`] : []),
    table(['SETTING', 'VALUE', 'FROM'], settings),
    table(['SHARD', 'OWNER', 'START', 'END', 'EPOCH', 'STATE'], shards),
    table(['SHARD', 'BASE', 'END', 'STATE', 'ENGINE', 'EPOCH', 'BYTES', 'SEGMENT', 'WAITING FOR'], segments),
    ...TOPIC_VIEWS.flatMap((view) => view.described(topic)),
  ].join('\n');
}

function originOf({ origins, requestedMaxMessageBytes: requested }: TopicJson, path: string): string {
  if (path !== 'maxMessageBytes' || requested === undefined) return origins[path] ?? '';
  return `the engine's limit; ${formatUnit('bytes', requested)} was requested`;
}

function flatten(settings: Readonly<Record<string, Json>>, prefix = ''): [string, Json][] {
  return Object.entries(settings).flatMap(([key, value]): [string, Json][] =>
    typeof value === 'object' && value !== null && !Array.isArray(value) && key !== 'engineSettings'
      ? flatten(value, `${prefix}${key}.`)
      : [[prefix + key, value]],
  );
}

/** Warnings about settings that are valid but usually a mistake, and the notes of other features. */
export async function topicNotes(call: Call, { name: topic, settings }: TopicJson): Promise<string> {
  const { flags } = call;
  const notes: string[] = [];
  const ttl = flags.get('message-ttl') ?? '';
  if (/^\d{1,3}$/.test(ttl))
    notes.push(`Records expire after ${ttl} ms. Give a unit, such as 5m, or disable expiry with never.`);
  if (flags.get('dead-letter-topic') === topic)
    notes.push('A topic cannot be its own dead-letter topic, so dead-lettering is disabled.');
  const engineSettings = flags.get('engine-settings') ?? '';
  if (/"replicas"\s*:\s*1\b/.test(engineSettings))
    notes.push('With one replica, the loss of one disk loses records. Stored segments drop their other replicas, too.');
  else if (/"quorum"\s*:\s*1\b/.test(engineSettings))
    notes.push('With a quorum of one, the loss of one disk can lose the newest acknowledged records.');
  for (const flag of ['key-schema', 'value-schema']) {
    const subject = flags.get(flag)?.replaceAll('%t', topic) ?? 'none';
    if (subject !== 'none' && (await isUnknownSubject(call, subject)))
      notes.push(`Subject ${printable(subject)} has no schema yet. The topic refuses records until one is added.`);
  }
  notes.push(...TOPIC_VIEWS.flatMap((view) => view.changed(call, topic, settings)));
  return notes.map((note) => `${note}\n`).join('');
}

async function isUnknownSubject(call: Call, subject: string): Promise<boolean> {
  try {
    await new AdminClient(call).json('GET', `/subjects/${encodeURIComponent(subject)}/versions/latest`);
    return false;
  } catch (error) {
    // the topic has already been changed, so a user who may not read the subject just gets no note
    return error instanceof RobustError && error.code === 'SUBJECT_UNKNOWN';
  }
}

function stateText({ state, isGap, keptUntil }: ShardJson['segments'][number]): string {
  if (isGap) return 'GAP';
  return keptUntil === undefined ? state : `COPY until ${new Date(keptUntil).toISOString()}`;
}
