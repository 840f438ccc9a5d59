import { segmentCodec } from '../chain/chain.ts';
import type { Meta } from '../meta/port.ts';
import { rowsOf } from '../meta/rows-of.ts';
import type { TopicPolicy } from '../settings/policy.ts';
import { resolveSettings } from '../settings/settings.ts';
import { TABLE_ROWS } from '../settings/tables/settings.ts';
import { instancesOf } from '../settings/tiers.ts';
import { dropCodec } from '../shard/upkeep/drops.ts';
import { intentCodec } from '../shard/upkeep/rewrite.ts';
import { topicCodec } from './table.ts';

/** The user that stands for all segments without a topic. */
export const DROPPED_SEGMENTS = 'segments that are being deleted';

/** What still needs an engine instance, according to Meta, as phrases for a message. Reads the rows of all segments. */
export async function usersOfInstance(meta: Meta, policy: TopicPolicy, instance: string): Promise<string[]> {
  const users = new Set<string>();
  const isUsedWith = (name: string, overrides: Parameters<typeof resolveSettings>[1], given: TopicPolicy): boolean => {
    const { settings } = resolveSettings(name, overrides, given);
    return instancesOf(settings).includes(instance) || settings.table?.to === instance;
  };
  const withoutRules = { ...policy, rules: [] };
  if (isUsedWith('', {}, withoutRules)) users.add('the topic defaults');
  for (const { match, overrides } of policy.rules)
    if (isUsedWith('', overrides, withoutRules)) users.add(`the rule ${match}`);

  const topics = new Map<string, string>();
  for await (const { key, value } of rowsOf(meta, 'topic/')) {
    const { id, name, overrides, undo } = topicCodec.decode(value, key);
    if (undo?.deletedAt !== undefined) continue;
    topics.set(id, `topic ${name}`);
    if (isUsedWith(name, overrides, policy)) users.add(`topic ${name}`);
  }
  // without the instance, the files of a kept table could not be deleted any more
  for await (const { key } of rowsOf(meta, TABLE_ROWS)) {
    const [topicId = '', store] = key.slice(TABLE_ROWS.length).split('/');
    if (store === instance) users.add(`the table of ${topics.get(topicId) ?? 'a deleted topic'}`);
  }
  // a segment's row moves through these prefixes in this order, so one that moves during the scan is still found
  for (const [prefix, codec] of [
    ['copy/', intentCodec],
    ['chain/', segmentCodec],
    ['drop/', dropCodec],
  ] as const)
    for await (const { key, value } of rowsOf(meta, prefix)) {
      const row = codec.decode(value, key);
      if (!('instance' in row) || row.instance !== instance || ('state' in row && row.state === 'LOST')) continue;
      users.add(topics.get(key.split('/')[1] ?? '') ?? DROPPED_SEGMENTS);
    }
  return [...users];
}
