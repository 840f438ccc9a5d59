import { h } from 'preact';
import { useState } from 'preact/hooks';
import type { BridgesJson } from '../src/features/bridges/bridge-routes.ts';
import type { ClientsJson } from '../src/features/clients/client-routes.ts';
import type { SessionsJson } from '../src/features/sessions/session-routes.ts';
import { url, useJson } from './api.ts';
import { CONNECTION_COLUMNS, disconnectButton, expiryOf, filtersOf, stateOf } from './client.ts';
import { useCursor } from './cursor.ts';
import { Field } from './form.ts';
import { count, duration } from './format.ts';
import { badge, card, link, prose, row, table, type View, whenLoaded } from './layout.ts';
import { useNow } from './live.ts';
import { useMay } from './permissions.ts';

type Connection = ClientsJson['clients'][number];

const PAGE_SIZE = 50;
const PROTOCOLS = ['', 'mqtt', 'kafka', 'amqp', 'rocketmq'];
const NO_CLIENTS = 'No clients are connected. The Overview lists the addresses that they can connect to.';
const NO_SESSIONS =
  'No persistent sessions. An MQTT client gets one by connecting with clean session off, or with a session expiry interval.';

export function Clients(): View {
  const [search, setSearch] = useState('');
  const [protocol, setProtocol] = useState('');
  return [
    h('h1', null, 'Clients'),
    row(
      h(Field, { label: 'Search client ids', changed: setSearch }),
      h(Field, { label: 'Protocol', options: PROTOCOLS, placeholder: 'all', changed: setProtocol }),
    ),
    card('Connected', h(Connections, { search, protocol })),
    ['', 'mqtt'].includes(protocol) && [card('Persistent MQTT sessions', h(Sessions, { search })), h(Bridges, null)],
  ];
}

function Connections({ search, protocol }: { readonly search: string; readonly protocol: string }): View {
  const cursor = useCursor(`${protocol} ${search}`);
  const [version, setVersion] = useState(0);
  const address = url(['clients'], { search, protocol, sorted: 1, after: cursor.after, limit: PAGE_SIZE });
  const action = ({ clientId }: Connection): View =>
    clientId !== '' && disconnectButton(clientId, () => setVersion((before) => before + 1));
  const columns = { Client: clientLink, ...CONNECTION_COLUMNS, ...(useMay()('alter') && { '#': action }) };
  return whenLoaded(useJson<ClientsJson>(address, version), ({ clients, next }) => [
    table(
      clients,
      columns,
      search === '' && protocol === '' ? NO_CLIENTS : 'No connected client matches.',
      ({ node, peer, clientId }) => `${node} ${peer} ${clientId}`,
    ),
    cursor.pager(next),
  ]);
}

function Sessions({ search }: { readonly search: string }): View {
  const cursor = useCursor(search);
  const now = useNow();
  const address = url(['sessions'], { search, after: cursor.after, limit: PAGE_SIZE });
  return whenLoaded(useJson<SessionsJson>(address), ({ sessions, next }) => [
    table(
      sessions,
      {
        Client: clientLink,
        State: (session) => stateOf(session, now),
        Expires: (session) => expiryOf(session, now),
        Subscriptions: ({ subscriptions }) => filtersOf(subscriptions),
      },
      search === '' ? NO_SESSIONS : 'No session matches.',
    ),
    cursor.pager(next),
  ]);
}

function clientLink({ clientId }: { readonly clientId: string }): View {
  return clientId === '' ? '(no id)' : link(clientId, 'clients', clientId);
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
          State: ({ state, since }) => [
            state === 'stalled' ? badge(state, 'bad') : state,
            since !== undefined && ` for ${duration(now - since)}`,
          ],
          '#Lag': ({ lag }) => lag !== undefined && count(lag),
          '#Held': ({ held }) => held !== undefined && count(held),
          '#Dropped': ({ dropped }) => dropped !== undefined && count(dropped),
          '#Dead letters': ({ deadLetters = 0, deadLetterTopic }) =>
            deadLetterTopic && link(count(deadLetters), 'dead-letters', deadLetterTopic),
          'Last error': ({ lastError }) =>
            lastError && prose(`${duration(now - lastError.at)} ago: ${lastError.message}`),
        }),
      ),
  );
}
