/** Shows where a topic's segments are stored, and moves them to another engine. */
import type { SegmentInfo } from '@robustmq/core';
import type { DescribedSegment } from '@robustmq/core/internal/shard';
import { h } from 'preact';
import { useState } from 'preact/hooks';
import type { EngineJson } from '../src/features/cost/usage-routes.ts';
import type { LayoutJson } from '../src/features/topics/layout-routes.ts';
import { url, useJson } from './api.ts';
import { budgetWarning } from './engines.ts';
import { Field, Form, type Values } from './form.ts';
import { BILLED_GB, count, duration, money, size } from './format.ts';
import { card, EngineName, note, pager, row, table, useEngineColor, type View, whenLoaded } from './layout.ts';
import { useMay } from './permissions.ts';
import { StorageTotals, TopicStorage } from './storage.ts';
import { change, warningsOf } from './topic-change.ts';
import type { AlterProps } from './topic-settings.ts';

const SHARDS_PER_PAGE = 16;
const SEGMENTS_PER_PAGE = 10;

type Engines = { readonly engines: readonly EngineJson[] };
type Shard = LayoutJson['shards'][number];

export function Segments({ topic, altered }: AlterProps): View {
  const [page, setPage] = useState({ skip: 0, shard: 0, skipSegments: 0 });
  const loaded = useJson<LayoutJson>(url(['topics', topic.name, 'layout'], { ...page, limit: SHARDS_PER_PAGE }));
  const engines = useJson<Engines>(url(['engines'])).data?.engines ?? [];
  const mayAlter = useMay('topic', topic.name)('alter');
  const storage = card(
    'Storage',
    whenLoaded(loaded, (layout) => h(TopicStorage, { topic, layout })),
  );
  const layout = loaded.data;
  if (layout === undefined) return [storage];
  const choose = (shard: number): void => setPage({ ...page, shard, skipSegments: 0 });
  const shards = table(layout.shards, {
    Shard: ({ index }) => h('button', { type: 'button', onClick: () => choose(index) }, `Shard ${index}`),
    '#Node': ({ owner }) => owner,
    '#Start': ({ start }) => count(start),
    '#End': ({ end }) => count(end),
    '#Segments': ({ liveCount }) => count(liveCount),
    'Oldest first': ({ blocks, error }) => (error ? note(error, 'bad') : h(SegmentBar, { blocks })),
  });
  const shard = layout.shards.find(({ segments }) => segments !== undefined);
  const turnShards = (skip: number): void => setPage({ skip, shard: skip, skipSegments: 0 });
  const turnSegments = (skipSegments: number): void => setPage({ ...page, skipSegments });
  return [
    h(StorageTotals, { topic, layout }),
    storage,
    !topic.internal && engines.length > 0 && h(Moves, { topic, altered, engines, layout, mayAlter }),
    card('Shards', shards, pager(page.skip, SHARDS_PER_PAGE, topic.shardCount, turnShards)),
    shard &&
      card(
        `Segments of shard ${shard.index}`,
        note(countsText(shard.liveCount, shard.segmentCount)),
        segmentTable(shard, engines, layout.now),
        pager(page.skipSegments, SEGMENTS_PER_PAGE, shard.segmentCount, turnSegments),
      ),
  ];
}

function SegmentBar({ blocks }: Pick<Shard, 'blocks'>): View {
  const colorOf = useEngineColor();
  const drawn = blocks.map(({ instance, bytes }) =>
    h('i', { title: `${instance}, ${size(bytes)}`, style: { flexGrow: bytes, background: colorOf(instance) } }),
  );
  const where = [...new Set(blocks.map(({ instance }) => instance))].join(', ');
  return h('div', { class: 'strip', role: 'img', 'aria-label': where ? `Segments on ${where}` : 'Empty' }, drawn);
}

function countsText(live: number, listed: number): string {
  const others = ` Also listed: ${count(listed - live)} (local copies of archived segments, gaps, and empty, lost or deleted ones).`;
  return `Segments with records: ${count(live)}.${listed > live ? others : ''}`;
}

function segmentTable({ segments = [] }: Shard, engines: Engines['engines'], now: number): View {
  const cost = ({ instance, bytes }: SegmentInfo): number | undefined => {
    const price = engines.find((engine) => engine.instance === instance)?.perGbMonth;
    return price && (price * bytes) / BILLED_GB;
  };
  return table(segments, {
    Engine: ({ instance, isGap }) => !isGap && h(EngineName, { instance }),
    State: ({ state, isGap, keptUntil }) =>
      keptUntil ? `copy, kept for ${duration(keptUntil - now)}` : isGap ? 'gap' : state.toLowerCase(),
    '#Base': ({ base }) => count(base),
    '#End': ({ end }) => count(end),
    '#Size': ({ bytes }) => size(bytes),
    '#Age': ({ appendedAt }) => duration(appendedAt && now - appendedAt),
    '#Cost/month': (segment) => money(cost(segment)),
    'Waiting for': ({ waitsFor }: DescribedSegment) => waitsFor?.join('; '),
  });
}

type MovesProps = AlterProps & Engines & { readonly layout: LayoutJson; readonly mayAlter: boolean };

function Moves({ topic, altered, engines, layout, mayAlter }: MovesProps): View {
  const submit = async ({ engine }: Values): Promise<string> => {
    const changed = await change(topic, { engine });
    if (changed === undefined) return 'Nothing was changed.';
    altered();
    return `New records go to ${engine}.${warningsOf(changed)}`;
  };
  const field = h(Field, {
    // starts again when another client moves the topic
    key: topic.settings.engine,
    label: 'Engine',
    name: 'engine',
    options: engines.map(({ instance }) => instance),
    initial: topic.settings.engine,
    help: 'Clients are not interrupted. Sealed segments move too, unless the new engine is less durable.',
  });
  const { tiers, failure } = layout;
  const targets = engines.filter(({ instance }) =>
    tiers.some((tier) => tier.instance === instance && tier.role !== 'former'),
  );
  const waiting = tiers.flatMap(({ next }) => next).filter(({ kind }) => kind === 'waiting-move');
  const segments = waiting.reduce((sum, step) => sum + step.segments, 0);
  const bytes = waiting.reduce((sum, step) => sum + step.bytes, 0);
  return card(
    mayAlter ? 'Move to another engine' : 'Moves',
    mayAlter && h(Form, { action: 'Move', submit }, row(field)),
    note(
      segments === 0
        ? 'No segments are waiting to move.'
        : `Segments still to move: ${count(segments)} (${size(bytes)}).`,
    ),
    failure &&
      note(
        `A move to ${failure.to} failed and will be retried. ${failure.code}: ${failure.message}. ${failure.hint ?? ''}`,
        'bad',
      ),
    targets.map(budgetWarning),
  );
}
