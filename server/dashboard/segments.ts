/** Shows where a topic's segments are stored, and moves them to another engine. */
import type { SegmentInfo } from '@robustmq/core';
import { h } from 'preact';
import { useState } from 'preact/hooks';
import type { ArchiveJson } from '../src/admin/archive-routes.ts';
import type { ShardJson } from '../src/admin/topic-routes.ts';
import type { TopicUsageJson } from '../src/admin/topic-usage.ts';
import type { EngineJson, UsageJson } from '../src/admin/usage-routes.ts';
import { url, useJson } from './api.ts';
import { budgetWarning } from './engines.ts';
import { Field, Form, type Values } from './form.ts';
import { count, duration, money, size } from './format.ts';
import { card, EngineName, note, pager, row, table, useEngineColor, type View, whenLoaded } from './layout.ts';
import { useNow } from './live.ts';
import { useMay } from './permissions.ts';
import { type AlterProps, alter } from './topic-settings.ts';
import { UsageTable } from './topics.ts';

const SHARDS_PER_PAGE = 16;
const SEGMENTS_PER_PAGE = 10;
/** Maximum blocks in a shard's segment bar. Above this, adjacent segments on the same engine are drawn as one block. */
const MAX_BLOCKS = 60;

type Engines = { readonly engines: readonly EngineJson[] };

export function Segments({ topic, altered }: AlterProps): View {
  const [skip, setSkip] = useState(0);
  const [chosen, choose] = useState(0);
  const usage = useJson<UsageJson>(url(['usage'], { topic: topic.name }));
  const described = useJson<{ shards: ShardJson[] }>(url(['topics', topic.name], { skip, limit: SHARDS_PER_PAGE }));
  const engines = useJson<Engines>(url(['engines'])).data?.engines ?? [];
  const shard = described.data?.shards.find(({ index }) => index === chosen);
  const total = whenLoaded(usage, ({ topics }) => [h(UsageTable, { topics }), topics.map(tierTable)]);
  const shards = whenLoaded(described, (found) =>
    table(found.shards, {
      Shard: ({ index }) => h('button', { type: 'button', onClick: () => choose(index) }, `Shard ${index}`),
      '#Node': ({ owner }) => owner,
      '#Start': ({ offsets }) => count(offsets?.logStart),
      '#End': ({ offsets }) => count(offsets?.committed),
      'Segments, oldest first': ({ segments, unavailable, error = unavailable?.message }) =>
        error ? note(error, 'bad') : h(SegmentBar, { segments }),
    }),
  );
  return [
    card('Storage', total),
    card('Shards', shards, pager(skip, SHARDS_PER_PAGE, topic.shardCount, setSkip)),
    !topic.internal && engines.length > 0 && h(MoveForm, { topic, altered, engines }),
    shard && h(SegmentTable, { key: chosen, shard, engines }),
  ];
}

/** Omitted if all data is on the topic's engine, since the totals then say the same. */
function tierTable({ engine, stored }: TopicUsageJson): View {
  if (stored.every(({ instance }) => instance === engine)) return null;
  return table(stored, {
    'Stored on': ({ instance }) => h(EngineName, { instance }),
    Tier: ({ instance, afterMs }) =>
      afterMs === undefined ? (instance === engine ? 'engine' : 'former') : `after ${duration(afterMs)}`,
    '#Size': ({ bytes }) => size(bytes),
    '#Cost/month': ({ perMonth }) => money(perMonth),
  });
}

function SegmentBar({ segments }: Pick<ShardJson, 'segments'>): View {
  const colorOf = useEngineColor();
  const live = segments.filter(({ state }) => state !== 'DELETING' && state !== 'LOST');
  const blocks: { instance: string; bytes: number }[] = [];
  for (const { instance, bytes } of live) {
    const last = blocks.at(-1);
    if (live.length > MAX_BLOCKS && last?.instance === instance) last.bytes += bytes;
    else blocks.push({ instance, bytes });
  }
  const drawn = blocks.map(({ instance, bytes }) =>
    h('i', { title: `${instance}, ${size(bytes)}`, style: { flexGrow: bytes, background: colorOf(instance) } }),
  );
  const where = [...new Set(blocks.map(({ instance }) => instance))].join(', ');
  return h('div', { class: 'strip', role: 'img', 'aria-label': where ? `Segments on ${where}` : 'Empty' }, drawn);
}

function SegmentTable({ shard, engines }: Engines & { readonly shard: ShardJson }): View {
  const [skip, setSkip] = useState(0);
  const now = useNow();
  const newestFirst = shard.segments.toReversed();
  const cost = ({ instance, bytes }: SegmentInfo): number | undefined => {
    const price = engines.find((engine) => engine.instance === instance)?.perGbMonth;
    return price && (price * bytes) / 1e9;
  };
  return card(
    `Segments of shard ${shard.index}`,
    table(newestFirst.slice(skip, skip + SEGMENTS_PER_PAGE), {
      Engine: ({ instance }) => h(EngineName, { instance }),
      State: ({ state, keptUntil }) =>
        keptUntil ? `copy, kept for ${duration(keptUntil - now)}` : state.toLowerCase(),
      '#Base': ({ base }) => count(base),
      '#End': ({ end }) => count(end),
      '#Size': ({ bytes }) => size(bytes),
      '#Age': ({ appendedAt }) => duration(appendedAt && now - appendedAt),
      '#Cost/month': (segment) => money(cost(segment)),
    }),
    pager(skip, SEGMENTS_PER_PAGE, newestFirst.length, setSkip),
  );
}

function MoveForm({ topic, altered, engines }: AlterProps & Engines): View {
  const archive = useJson<ArchiveJson>(url(['archive'], { topic: topic.name }));
  const mayMove = useMay('topic', topic.name)('alter');
  const submit = async ({ engine }: Values): Promise<string> =>
    (await alter({ topic, altered }, { engine })) ? `New records go to ${engine}.` : 'Nothing was changed.';
  const field = h(Field, {
    label: 'Engine',
    name: 'engine',
    options: engines.map(({ instance }) => instance),
    initial: topic.settings.engine,
    help: 'Clients are not interrupted. Sealed segments move too, unless the new engine is less durable.',
  });
  const targets = engines.filter(({ instance }) =>
    [
      topic.settings.engine,
      topic.settings.archive.to,
      ...(topic.settings.archive.tiers ?? []).map(({ to }) => to),
    ].includes(instance),
  );
  return card(
    mayMove ? 'Move to another engine' : 'Moves',
    mayMove && h(Form, { action: 'Move', submit }, row(field)),
    whenLoaded(archive, moves),
    targets.map(budgetWarning),
  );
}

function moves({ shards }: ArchiveJson): View {
  const segments = shards.reduce((sum, { waiting }) => sum + waiting.segments, 0);
  const bytes = shards.reduce((sum, { waiting, moving }) => sum + waiting.bytes - (moving?.bytes ?? 0), 0);
  const failed = shards.find((shard) => shard.failed)?.failed;
  return [
    note(
      segments === 0
        ? 'No segments are waiting to move.'
        : `Segments still to move: ${count(segments)}, ${size(bytes)}.`,
    ),
    failed && note(`${failed.code}: ${failed.message}. ${failed.hint ?? ''}`, 'bad'),
  ];
}
