/** Where a topic's records are by tier, what each tier costs, and what happens to them next. */
import { h } from 'preact';
import type { ArchiveJson } from '../src/features/archive/archive-routes.ts';
import type { TopicCostJson } from '../src/features/cost/cost-routes.ts';
import type { TableUsageJson } from '../src/features/tables/table-cost.ts';
import type { LayoutJson, TierJson } from '../src/features/topics/layout-routes.ts';
import type { TopicJson } from '../src/features/topics/topic-routes.ts';
import { url, useJson } from './api.ts';
import { BILLED_GB, count, duration, money, size, time } from './format.ts';
import { EngineName, figures, link, note, table, type View } from './layout.ts';
import { useRates } from './live.ts';
import { Timeline } from './timeline.ts';
import { writesTable } from './topic-settings.ts';

interface StorageProps {
  readonly topic: TopicJson;
  readonly layout: LayoutJson;
}

export function TopicStorage({ topic, layout }: StorageProps): View {
  const { tiers, lostOffsets, unavailableShards, silent, now } = layout;
  const { retention, cleanup } = topic.settings;
  const retentionMs = cleanup === 'compact' || retention.ms < 0 ? undefined : retention.ms;
  const isEmpty = tiers.every(({ bytes, copyBytes }) => bytes + copyBytes === 0);
  const isComplete = silent === undefined && unavailableShards === 0;
  const empty = ['This topic holds no records. ', link('Publish one', 'topics', topic.name, 'publish'), '.'];
  return [
    unavailableShards > 0 && note(`Incomplete. Shards that cannot be opened: ${count(unavailableShards)}.`, 'warn'),
    lostOffsets > 0 && note(`Offsets in lost segments: ${count(lostOffsets)}.`, 'bad'),
    isEmpty ? isComplete && note(empty) : h(Timeline, { layout, retentionMs }),
    table(tiers, {
      'Stored on': ({ instance }) => h(EngineName, { instance }),
      Tier: ({ role, afterMs }) =>
        role === 'archive' ? h('span', { class: 'nowrap' }, `after ${duration(afterMs)}`) : role,
      '#Oldest': ({ range }) =>
        h('span', { title: range && `${time(range.oldestAt)} UTC` }, duration(range && now - range.oldestAt)),
      '#Segments': ({ segments }) => count(segments),
      // the offsets of different shards have nothing to do with each other
      '#Offsets': ({ offsets, range }) =>
        topic.shardCount === 1 && range && offsets > 0 && offsets === range.end - range.start
          ? `${count(range.start)} to ${count(range.end - 1)}`
          : count(offsets),
      '#Size': ({ bytes, copyBytes }) => [
        size(bytes),
        copyBytes > 0 && h('div', { class: 'muted' }, `+ ${size(copyBytes)} copies`),
      ],
      '#Cost/month': ({ perMonth }) => money(perMonth),
      Next: (tier) => nextSteps(tier, now),
    }),
    topic.settings.archive.within !== undefined && h(Unlisted, { topic }),
    note(retentionText(topic, retentionMs)),
    writesTable(topic) &&
      note(['Records are kept until they are in the ', link('table', 'topics', topic.name, 'table'), '.']),
  ];
}

export function StorageTotals({ topic, layout: { tiers } }: StorageProps): View {
  const rate = useRates([topic.name]).get(topic.name);
  const { requestCost, tables = [] } =
    useJson<TopicCostJson & TableUsageJson>(url(['topics', topic.name, 'cost'])).data ?? {};
  const sum = (read: (tier: TierJson) => number): number => tiers.reduce((total, tier) => total + read(tier), 0);
  const bytes = sum((tier) => tier.bytes);
  const perMonth = sum((tier) => tier.perMonth ?? 0);
  const withTables = tables.reduce((total, each) => total + (each.perMonth ?? 0), perMonth);
  const tableBytes = tables.reduce((total, each) => total + each.bytes, 0);
  const inTables = tableBytes > 0 ? `, ${size(tableBytes)} in tables` : '';
  const unpriced = [...tiers, ...tables].filter((tier) => tier.bytes > 0 && tier.perMonth === undefined);
  const [engine] = tiers;
  const onEngine = ((engine?.perGbMonth ?? 0) * bytes) / BILLED_GB;
  const saving = onEngine - perMonth;
  const comparison = saving >= 0.01 && `${money(withTables + saving)} if all were on ${engine?.instance}`;
  const missingPrices = unpriced.length > 0 && `No price for ${unpriced.map(({ instance }) => instance).join(', ')}`;
  const figure = (value: string, detail: string | false): View => [value, detail && h('small', null, detail)];
  return figures({
    Stored: figure(
      size(bytes + sum((tier) => tier.copyBytes) + tableBytes),
      `${count(sum((tier) => tier.offsets))} offsets${inTables}`,
    ),
    'Storage cost/month': figure(
      money(missingPrices && withTables === 0 ? undefined : withTables),
      missingPrices || comparison,
    ),
    'Request cost': figure(money(requestCost), 'since the nodes started'),
    'Records/s': figure(count(rate?.records), rate !== undefined && `${size(rate.bytes)}/s`),
  });
}

function Unlisted({ topic }: Pick<StorageProps, 'topic'>): View {
  const status = useJson<ArchiveJson>(url(['archive'], { topic: topic.name })).data?.unlisted?.[0];
  if (status === undefined) return null;
  const { to, ageMs, withinMs } = status;
  const missed = ageMs === 0 ? 'nothing' : `the last ${duration(ageMs)}`;
  const text = `A restore from ${to} would miss ${missed}. The limit is ${duration(withinMs)}.`;
  return ageMs > withinMs ? note(text, 'bad') : note(text);
}

function nextSteps({ next, segments }: TierJson, now: number): View {
  if (next.length === 0) return segments > 0 && h('span', { class: 'muted' }, 'Stays here');
  return next
    .toSorted((a, b) => (a.at ?? 0) - (b.at ?? 0))
    .map(({ kind, to, at = now, bytes }) => {
      const when = at - now < 1000 ? 'shortly' : `in ${duration(at - now)}`;
      const text = {
        move: `Next move to ${to} ${when}`,
        delete: `Next deletion ${when}`,
        'waiting-move': `${size(bytes)} waiting to move to ${to}${now - at >= 1000 ? ` for ${duration(now - at)}` : ''}`,
        'waiting-delete': `${size(bytes)} waiting to be deleted`,
        held: `${size(bytes)} past retention, but still needed: see "Waiting for" in the segment list`,
      }[kind];
      return h('div', { class: kind === 'move' || kind === 'delete' ? '' : 'warn' }, text);
    });
}

function retentionText({ settings: { retention, cleanup } }: TopicJson, retentionMs: number | undefined): string {
  if (cleanup === 'compact') return 'The topic is compacted: it keeps the newest record of each key.';
  const rules = [
    retentionMs !== undefined && `${duration(retentionMs)} after its last append`,
    retention.bytes >= 0 && `once its shard holds ${size(retention.bytes)} without it`,
  ].filter(Boolean);
  return rules.length === 0 ? 'Retention deletes nothing.' : `Retention deletes a segment ${rules.join(', or ')}.`;
}
