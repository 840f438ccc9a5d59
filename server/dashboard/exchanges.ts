import { h } from 'preact';
import { useState } from 'preact/hooks';
import { useJson } from './api.ts';
import { Field } from './form.ts';
import { badge, card, figures, hrefOf, link, note, pager, row, table, type View, whenLoaded } from './layout.ts';
import { managementUrl, PAGE_SIZE, type Paged, pageFrom, type Table, tableText } from './management.ts';
import { Policies } from './policies.ts';

interface ExchangeJson {
  readonly name: string;
  readonly type: string;
  readonly durable: boolean;
  readonly auto_delete: boolean;
  readonly internal: boolean;
  readonly arguments: Table;
  readonly policy: string | null;
  readonly effective_policy_definition: Table;
}

interface BindingJson {
  readonly source: string;
  readonly destination: string;
  readonly destination_type: 'queue' | 'exchange';
  readonly queue_type?: string;
  readonly routing_key: string;
  readonly arguments: Table;
}

interface Place {
  readonly vhost: string;
  readonly name: string;
}

/** The name of the default exchange in URLs. */
const DEFAULT_EXCHANGE = 'amq.default';

/** `#/exchanges/VHOST/NAME` is one exchange, and `#/exchanges/VHOST//SEARCH` the list. */
export function showExchanges([vhost, name, search = '']: readonly string[]): View {
  return vhost && name ? h(Exchange, { vhost, name }) : h(Exchanges, { vhost: vhost || undefined, search });
}

function Exchanges({ vhost, search }: { readonly vhost: string | undefined; readonly search: string }): View {
  const hosts = useJson<{ readonly name: string }[]>(managementUrl(['vhosts']));
  const off =
    'Exchanges route AMQP messages to queues, and AMQP is off on this node. Enable it with: --set brokers.amqp.port=5672';
  const content =
    hosts.error?.name === 'NOT_FOUND'
      ? h('p', { class: 'empty' }, off)
      : whenLoaded(hosts, (all) => {
          const names = all.map(({ name }) => name);
          return h(HostExchanges, { hosts: names, vhost: vhost ?? names[0] ?? '/', search });
        });
  return [h('h1', null, 'Exchanges'), content];
}

function HostExchanges({
  hosts,
  ...initial
}: {
  readonly hosts: string[];
  readonly vhost: string;
  readonly search: string;
}): View {
  const [{ vhost, search, skip }, setQuery] = useState({ ...initial, skip: 0 });
  const select = (next: typeof initial): void => {
    // replacing the URL does not fire `hashchange`, so the focus stays where it is
    history.replaceState(null, '', hrefOf('exchanges', next.vhost, ...(next.search ? ['', next.search] : [])));
    setQuery({ ...next, skip: 0 });
  };
  const loaded = useJson<Paged<ExchangeJson>>(managementUrl(['exchanges', vhost], { name: search, ...pageFrom(skip) }));
  const list = whenLoaded(loaded, ({ items, filtered_count: total }) => [
    table(
      items,
      {
        Exchange: ({ name }) => exchangeLink({ vhost, name }),
        Type: ({ type }) => type,
        Features: features,
        Policy: ({ policy }) => policy,
      },
      search ? 'No exchange matches.' : 'You may not see any exchange of this virtual host.',
    ),
    pager(skip, PAGE_SIZE, total, (to) => setQuery({ vhost, search, skip: to })),
  ]);
  const filters = row(
    h(Field, {
      label: 'Virtual host',
      options: hosts,
      initial: vhost,
      changed: (name) => select({ vhost: name, search }),
    }),
    h(Field, { label: 'Search exchanges', initial: search, changed: (text) => select({ vhost, search: text }) }),
  );
  return [h('section', null, filters, list), h(Policies, { key: vhost, vhost })];
}

function Exchange({ vhost, name }: Place): View {
  const details = whenLoaded(useJson<ExchangeJson>(managementUrl(['exchanges', vhost, name])), (exchange) => {
    const settings = [
      ...Object.entries(exchange.effective_policy_definition)
        .filter(([key]) => !Object.hasOwn(exchange.arguments, key))
        .map(([key, value]) => ({
          key,
          value,
          origin: exchange.policy === null ? 'import' : `policy ${exchange.policy}`,
        })),
      ...Object.entries(exchange.arguments).map(([key, value]) => ({ key, value, origin: 'declaration' })),
    ];
    const isHashed = [exchange.type, exchange.arguments['x-delayed-type']].includes('x-consistent-hash');
    return [
      figures({ Type: exchange.type, Features: features(exchange), Policy: exchange.policy ?? 'none' }),
      settings.length > 0 &&
        card(
          'Arguments',
          table(settings, {
            Argument: ({ key }) => key,
            Value: ({ key, value }) =>
              key === 'alternate-exchange' ? exchangeLink({ vhost, name: `${value}` }) : JSON.stringify(value),
            'Set by': ({ origin }) => origin,
          }),
        ),
      exchange.name === ''
        ? note('The default exchange has no bindings. It routes a message to the queue that its routing key names.')
        : [
            h(Bindings, { vhost, name, end: 'source', keyTitle: isHashed ? 'Weight' : 'Routing key' }),
            h(Bindings, { vhost, name, end: 'destination', keyTitle: 'Routing key' }),
          ],
    ];
  });
  return [h('h1', null, name), note(['Exchange in the virtual host ', link(vhost, 'exchanges', vhost)]), details];
}

/** `end` is the end of the bindings at which the exchange is. */
function Bindings({
  vhost,
  name,
  end,
  keyTitle,
}: Place & { readonly end: 'source' | 'destination'; readonly keyTitle: string }): View {
  const [skip, setSkip] = useState(0);
  const loaded = useJson<Paged<BindingJson>>(
    managementUrl(['exchanges', vhost, name, 'bindings', end], pageFrom(skip)),
  );
  const isOutgoing = end === 'source';
  const destination = (binding: BindingJson): View =>
    binding.destination_type === 'exchange'
      ? exchangeLink({ vhost, name: binding.destination })
      : link(
          binding.destination,
          'queues',
          binding.queue_type === 'stream' ? 'stream' : 'amqp',
          binding.destination,
          vhost,
        );
  const list = whenLoaded(loaded, ({ items, filtered_count: total }) => [
    table<BindingJson>(
      items,
      {
        ...(isOutgoing
          ? { Destination: destination, Kind: (binding: BindingJson) => binding.destination_type }
          : { Source: ({ source }: BindingJson) => exchangeLink({ vhost, name: source }) }),
        [keyTitle]: ({ routing_key: key }: BindingJson) => key && h('code', null, key),
        Arguments: (binding) => tableText(binding.arguments),
      },
      isOutgoing
        ? 'Nothing that you may see is bound to this exchange. Bind a queue to it with an AMQP client to receive its messages.'
        : 'No exchange that you may see forwards messages to this one.',
    ),
    pager(skip, PAGE_SIZE, total, setSkip),
  ]);
  return card(isOutgoing ? 'Routes to' : 'Receives from', list);
}

function exchangeLink({ vhost, name }: Place): View {
  return link(name || '(default)', 'exchanges', vhost, name || DEFAULT_EXCHANGE);
}

function features({ durable, auto_delete: autoDelete, internal }: ExchangeJson): View {
  const all = [
    durable ? 'durable' : 'transient',
    ...(autoDelete ? ['auto-delete'] : []),
    ...(internal ? ['internal'] : []),
  ];
  return all.map((feature) => [badge(feature), ' ']);
}
