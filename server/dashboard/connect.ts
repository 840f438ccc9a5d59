import type { Listener } from '@robustmq/core';
import { h } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { UsageJson } from '../src/features/cost/usage-routes.ts';
import type { Events } from '../src/features/dashboard/event-routes.ts';
import { call, url } from './api.ts';
import { note, type View } from './layout.ts';

interface Protocol {
  readonly title: string;
  /** Sends one message over plain TCP. */
  example(endpoint: Endpoint): string;
}

interface Endpoint {
  readonly host: string;
  readonly port: number;
  readonly address: string;
}

const BUILT_IN: ReadonlyMap<string, Protocol> = new Map(
  Object.entries<Protocol>({
    mqtt: { title: 'MQTT', example: ({ host, port }) => `mosquitto_pub -h ${host} -p ${port} -t hello -m world -q 1` },
    kafka: { title: 'Kafka', example: ({ address }) => `echo world | kcat -b '${address}' -P -t hello` },
    amqp: {
      title: 'AMQP',
      example: ({ address }) => `import amqp from 'amqplib';
const url = 'amqp://${address}';
const client = await amqp.connect(url);
const channel = await client.createConfirmChannel();
await channel.assertQueue('jobs');
channel.sendToQueue('jobs', Buffer.from('world'));
await channel.waitForConfirms();
await client.close();`,
    },
    rocketmq: {
      title: 'RocketMQ',
      example: ({ address }) => `import { Producer } from 'rocketmq-client-nodejs';
const client = new Producer({
  endpoints: '${address}', namespace: '',
});
await client.startup();
const body = Buffer.from('world');
await client.send({ topic: 'hello', body });
await client.shutdown();`,
    },
  }),
);

const TITLE = 'Connect a client';
const NODE_SETTING = /^(admin|cluster|meta)\./;
const TRANSPORT_SUFFIX = /(-(remoting|ws|tls|quic))+$/;
const LOOPBACK = /^(127\.|::1$|localhost$)/;

interface ConnectProps extends Pick<Events['status'], 'listeners' | 'isCluster' | 'ready'> {
  readonly children?: View;
}

/**
 * Open and above its children on a node without topics, otherwise closed and below them. It asks only once, so that it
 * does not close after the first example.
 */
export function Connect({ listeners, isCluster, ready, children }: ConnectProps): View {
  const [open, setOpen] = useState(false);
  useEffect(() => {
    call<UsageJson>('GET', url(['usage'], { limit: 1 })).then(
      ({ total }) => setOpen(total === 0),
      () => setOpen(false),
    );
  }, [ready]);
  const forClients = listeners.filter(({ setting }) => !NODE_SETTING.test(setting));
  const nameOf = ({ protocol }: Listener): string => protocol.replace(TRANSPORT_SUFFIX, '');
  const names = new Set([...BUILT_IN.keys(), ...forClients.map(nameOf)]);
  const protocols = [...names].map((name) =>
    protocolHelp(
      name,
      forClients.filter((one) => nameOf(one) === name),
    ),
  );
  const content =
    isCluster && forClients.length === 0
      ? note('This node serves no clients. Open the dashboard of a node with the broker role.')
      : [
          h('div', { class: 'grid protocols' }, protocols),
          note(
            'If the node requires a login, give the client a user and password. All protocols share the same users.',
          ),
        ];
  const summary = h('summary', null, h('b', null, TITLE));
  // a starting node has not opened its listeners yet
  const section = ready && h('section', { 'aria-label': TITLE }, h('details', { open }, summary, content));
  return [open && section, children, !open && section];
}

function protocolHelp(name: string, listeners: readonly Listener[]): View {
  const { title = name, example } = BUILT_IN.get(name) ?? {};
  const plain = listeners.find(({ protocol }) => protocol === name);
  const content =
    listeners.length === 0
      ? [note('Off. To turn it on, restart the node with:'), h('pre', null, `--set brokers.${name}.enabled=true`)]
      : [listeners.map(addressLine), plain && example && h('pre', null, example(endpointOf(plain)))];
  return h('div', { role: 'group', 'aria-label': title }, h('h2', null, title), content);
}

function addressLine(listener: Listener): View {
  const { host, address } = endpointOf(listener);
  return note([h('code', null, address), ` · ${listener.protocol}`, LOOPBACK.test(host) && ' · local only']);
}

/** A listener on all interfaces is reachable under the name that the browser used. */
function endpointOf(listener: Listener): Endpoint {
  const { host: given, port } = listener.advertised ?? listener;
  const host = ['0.0.0.0', '::'].includes(given) ? location.hostname.replace(/[[\]]/g, '') : given;
  return { host, port, address: `${host.includes(':') ? `[${host}]` : host}:${port}` };
}
