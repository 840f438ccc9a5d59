import { Fragment, h } from 'preact';
import { useState } from 'preact/hooks';
import type { EngineJson, EnginesJson } from '../src/features/cost/usage-routes.ts';
import { url, useJson } from './api.ts';
import { AddEngine, RemoveEngine } from './engine-changes.ts';
import { BILLED_GB, count, money, size } from './format.ts';
import { card, link, note, type View, whenLoaded } from './layout.ts';

const HEALTH = { ok: 'good', pressure: 'warn', full: 'bad', failed: 'bad' } as const;

export function Engines(): View {
  const [version, setVersion] = useState(0);
  const changed = (): void => setVersion((before) => before + 1);
  const loaded = useJson<EnginesJson>(url(['engines'], { stored: 1, topics: 1 }), version);
  const changeable = loaded.data?.changeable;
  return [
    h('h1', null, 'Engines'),
    changeable && h(AddEngine, { templates: changeable.templates, changed }),
    whenLoaded(loaded, (data) => h('div', { class: 'grid' }, engineCards(data, changed))),
    note(
      'Health, usage and requests are for this node only. Costs are based on the prices in the settings of each engine.',
    ),
  ];
}

/** The cards have keys, so that an open dialog stays with its instance when a poll moves it. */
function engineCards({ engines, changeable }: EnginesJson, changed: () => void): View {
  const added = changeable?.added ?? [];
  return [...new Set([...engines.map(({ instance }) => instance), ...added])].map((name) => {
    const engine = engines.find(({ instance }) => instance === name);
    const facts = engine ? engineFacts(engine) : note('Not open on this node. Its log says why.', 'bad');
    return h(Fragment, { key: name }, card(name, facts, added.includes(name) && h(RemoveEngine, { name, changed })));
  });
}

function engineFacts(engine: EngineJson): View {
  const { health, fill, storedBytes = 0, deletedBytes = 0, perGbMonth, putsLeft, getsLeft, requestCost } = engine;
  const left = (requests = -1): string => (requests < 0 ? 'unlimited' : count(requests));
  const cost =
    perGbMonth === undefined ? '' : `, at a cost of ${money((storedBytes / BILLED_GB) * perGbMonth)} per month`;
  return [
    note(`${engine.use} · durability ${engine.durability}${engine.isDefault ? ' · default' : ''}`),
    health && note(`Health: ${[health.status, health.detail].filter(Boolean).join(', ')}`, HEALTH[health.status]),
    h('p', null, `Topics store ${size(storedBytes)} here${cost}.`),
    deletedBytes > 0 && h('p', null, `${size(deletedBytes)} of deleted records are not erased yet.`),
    fill &&
      h(
        'label',
        null,
        `Its ${fill.of} holds ${size(fill.usedBytes)} of ${size(fill.limitBytes)}.`,
        h('meter', { value: fill.usedBytes / fill.limitBytes, low: 0.85, high: 0.95, optimum: 0 }),
      ),
    putsLeft !== undefined && h('p', null, `Remaining budget: ${left(putsLeft)} PUTs and ${left(getsLeft)} GETs.`),
    budgetWarning(engine),
    requestCost !== undefined && h('p', null, `Request cost since startup: ${money(requestCost)}.`),
    topicLinks(engine),
  ];
}

function topicLinks({ instance, topics }: EngineJson): View {
  if (topics === undefined) return null;
  const { total, names } = topics;
  const all = link(`${count(total)} ${total === 1 ? 'topic' : 'topics'}`, 'engines', instance);
  const first = names.map((name, at) => [at === 0 ? ': ' : ', ', link(name, 'topics', name)]);
  return h('p', null, 'Used by ', all, first, total > names.length && ', …');
}

export function budgetWarning({ instance, putsLeft, getsLeft }: EngineJson): View {
  const isUsedUp = putsLeft === 0 || getsLeft === 0;
  return (
    isUsedUp &&
    note(`The requestBudget of ${instance} is used up: moves and archiving are paused until it refills.`, 'warn')
  );
}
