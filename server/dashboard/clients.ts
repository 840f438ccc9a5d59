import type { SessionInfo, Subscriptions } from '@robustmq/core';
import { h } from 'preact';
import { useState } from 'preact/hooks';
import type { BridgesJson } from '../src/admin/bridge-routes.ts';
import type { ClientsJson } from '../src/admin/client-routes.ts';
import type { SessionsJson } from '../src/admin/session-routes.ts';
import { url, useJson } from './api.ts';
import { Field } from './form.ts';
import { count, duration } from './format.ts';
import { card, note, row, table, type View, whenLoaded } from './layout.ts';
import { useNow } from './live.ts';

const MAX_ROWS = 50;
const MORE_ROWS_NOTE = `Showing the first ${MAX_ROWS}. Search to find others.`;
/** MQTT's largest expiry interval. */
const NEVER_MS = 0xffffffff * 1000;

export function Clients(): View {
  const [search, changed] = useState('');
  const now = useNow();
  const query = { search, limit: MAX_ROWS };
  const connected = whenLoaded(useJson<ClientsJson>(url(['clients'], query)), ({ clients, more }) => [
    table(clients, {
      Client: ({ clientId }) => clientId,
      Protocol: ({ protocol }) => protocol,
      User: ({ user }) => user,
      From: ({ peer, node }) => (node === undefined ? peer : `${peer} to node ${node}`),
      '#Connected for': ({ connectedMs }) => duration(connectedMs),
      Subscriptions: ({ subscriptions }) => subscriptions && filtersOf(subscriptions),
    }),
    more && note(MORE_ROWS_NOTE),
  ]);
  const persistentSessions = whenLoaded(useJson<SessionsJson>(url(['sessions'], query)), ({ sessions, more }) => [
    table(sessions, {
      Client: ({ clientId }) => clientId,
      State: ({ awaySince }) => (awaySince === undefined ? 'connected' : `offline for ${duration(now - awaySince)}`),
      Expires: (session) => expiryOf(session, now),
      Subscriptions: ({ subscriptions }) => filtersOf(subscriptions),
    }),
    more && note(MORE_ROWS_NOTE),
  ]);
  return [
    h('h1', null, 'Clients'),
    row(h(Field, { label: 'Search client ids', changed })),
    card('Connected', connected),
    card('Persistent MQTT sessions', persistentSessions),
    h(Bridges, null),
  ];
}

/** Shown only if there are any. */
function Bridges(): View {
  const now = useNow();
  return whenLoaded(
    useJson<BridgesJson>(url(['bridges'])),
    ({ bridges }) =>
      bridges.length > 0 &&
      card(
        'Bridges to other MQTT brokers',
        table(bridges, {
          Bridge: ({ name }) => name,
          To: ({ address, node }) => (node === undefined ? address : `${address} from node ${node}`),
          State: ({ state, since }) => (since === undefined ? state : `${state} for ${duration(now - since)}`),
          '#Lag': ({ lag }) => lag !== undefined && count(lag),
          '#Dropped': ({ dropped }) => dropped !== undefined && count(dropped),
          'Last error': ({ lastError }) => lastError && `${duration(now - lastError.at)} ago: ${lastError.message}`,
        }),
      ),
  );
}

function expiryOf({ awaySince, expiryMs }: SessionInfo, now: number): string {
  if (expiryMs >= NEVER_MS) return 'never';
  return awaySince === undefined
    ? `${duration(expiryMs)} after disconnect`
    : `in ${duration(awaySince + expiryMs - now)}`;
}

function filtersOf({ filters, count: all }: Subscriptions): View {
  const lines = filters.map((filter) => h('div', null, h('code', null, filter)));
  return [lines, all > filters.length && `and ${count(all - filters.length)} more`];
}
