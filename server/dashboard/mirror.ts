/** The sources, and the topics that follow them. */
import { h } from 'preact';
import { useState } from 'preact/hooks';
import type { MirrorJson, SourceJson } from '../src/features/mirror/mirror-json.ts';
import { url, useJson } from './api.ts';
import { count, duration } from './format.ts';
import { badge, card, link, note, pager, type Tone, table, type View, whenLoaded } from './layout.ts';

type TopicStatus = MirrorJson['topics'][number];

const PAGE_SIZE = 50;
const MAX_NOTES = 20;
const NONE = 'No sources. To mirror a Kafka cluster with the same offsets, add it to sources in the configuration.';
const TONES: Readonly<Record<string, Tone>> = {
  connected: 'good',
  following: 'good',
  promoting: 'warn',
  unreachable: 'bad',
  stopped: 'bad',
  failing: 'bad',
};

export function Mirror(): View {
  const [skip, setSkip] = useState(0);
  const content = whenLoaded(useJson<MirrorJson>(url(['mirror'])), ({ sources, topics }) => [
    card('Sources', sourceTable(sources)),
    card(
      'Mirrored topics',
      topicTable(topics.slice(skip, skip + PAGE_SIZE)),
      pager(skip, PAGE_SIZE, topics.length, setSkip),
    ),
  ]);
  return [h('h1', null, 'Mirror'), content];
}

function sourceTable(sources: readonly SourceJson[]): View {
  return table(
    sources,
    {
      Source: ({ name }) => name,
      State: ({ state }) => badge(state, TONES[state]),
      Schemas: ({ schemas }) => schemas && badge(schemas.state, TONES[schemas.state]),
      'Not copied': ({ notCopied }) => notes('muted', notCopied),
      Problems: ({ error, groupsError, skipped, unmatched, schemas }) =>
        notes('bad', [
          error,
          groupsError,
          schemas?.error,
          ...(schemas?.ambiguousIds ?? []).map((id) => `The ID ${id} belongs to another schema here`),
          ...skipped.map(({ topic, reason }) => `Topic ${topic} is not mirrored: ${reason}`),
          ...unmatched.map((pattern) => `No topic matches "${pattern}"`),
          ...(schemas?.refused ?? []).map(({ subject, reason }) => `Subject ${subject} lacks ${reason}`),
        ]),
    },
    NONE,
  );
}

function topicTable(topics: readonly TopicStatus[]): View {
  return table(topics, {
    Topic: ({ topic }) => link(topic, 'topics', topic),
    Source: ({ source }) => source,
    State: ({ state, stop, error }) => [badge(state, TONES[state]), notes('bad', [stop?.message, error])],
    '#Lag (records)': ({ lagRecords }) => count(lagRecords),
    '#Lag (time)': ({ lagSeconds }) => (lagSeconds === undefined ? count(undefined) : duration(lagSeconds * 1000)),
    'Settings not taken over': ({ settingsNotTaken }) =>
      notes(
        'muted',
        settingsNotTaken.map(({ name, value, reason }) => `${name}=${value}: ${reason}`),
      ),
  });
}

function notes(tone: Tone, texts: readonly (string | undefined)[]): View {
  const all = texts.filter(Boolean);
  const more = all.length > MAX_NOTES && note(`And ${all.length - MAX_NOTES} more: see robust-server mirror status.`);
  return [all.slice(0, MAX_NOTES).map((text) => note(text, tone)), more];
}
