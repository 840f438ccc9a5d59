import assert from 'node:assert/strict';
import { once } from 'node:events';
import { dial } from '../../../test/support/dial.ts';
import type { ServerProcess } from '../../../test/support/server-process.ts';
import { eventually } from '../../../test/support/wait.ts';
import type { Protocol } from './clients.ts';
import { Load, type LoadOptions, MESSAGE, READING } from './load.ts';
import { admin, type Nodes } from './nodes.ts';

/** The same load with a feature off and on. */
export interface Comparison {
  readonly off: Load;
  readonly on: Load;
  /** The nodes that serve either load. */
  readonly nodes: readonly ServerProcess[];
  /** The shortest meaningful run with the feature on. */
  readonly minSeconds?: number;
  /** Waits for the background work that a run has caused. */
  settle?(): Promise<void>;
  /** Throws unless the feature is in force. Called after the runs. */
  verify(): Promise<void>;
}

const SCHEMA = JSON.stringify({
  type: 'object',
  properties: Object.fromEntries(Object.entries(READING).map(([name, value]) => [name, { type: typeof value }])),
});
/** All rules apply to the clients' user, who has no role. A hundred of them are for other names. */
const RULES = [
  ...Array.from({ length: 50 }, (_, at) => [
    rule('deny', 'topic', `team-${at}-*`),
    rule('deny', 'mqtt-topic', `team/${at}/#`),
  ]).flat(),
  rule('allow', 'topic', 'bench-*'),
  rule('allow', 'group', '*'),
  rule('allow', 'topic', 'denied-*'),
  rule('deny', 'topic', 'denied-*', 'write'),
];

export const FEATURES: Readonly<Record<string, (protocol: Protocol, nodes: Nodes) => Promise<Comparison>>> = {
  async tls(protocol, nodes) {
    const node = await nodes.single({ tls: true });
    const { kafka, mqtt, amqp, remoting } = node.ports;
    return {
      ...(await besidePlain(protocol, nodes, node)),
      async verify() {
        for (const port of [kafka, mqtt, amqp, remoting]) {
          const socket = dial(port);
          await once(socket, 'secureConnect');
          socket.destroy();
        }
      },
    };
  },

  async rules(protocol, nodes) {
    const node = await nodes.single({ sets: ['access.anonymous=none', `access.rules=${JSON.stringify(RULES)}`] });
    const denied = await Load.open(protocol, node, { prefix: 'denied' });
    return {
      ...(await besidePlain(protocol, nodes, node)),
      verify: () => assert.rejects(denied.probe(MESSAGE), protocol.errors.denied),
    };
  },

  async schema(protocol, nodes) {
    const node = await nodes.single();
    await admin(node, '/subjects/reading/versions', { schemaType: 'JSON', schema: SCHEMA });
    const loads = await besidePlain(protocol, nodes, node, { settings: { valueSchema: 'reading' } });
    const invalid = { ...MESSAGE, body: Buffer.from('{"celsius":"warm"}') };
    return { ...loads, verify: () => assert.rejects(loads.on.probe(invalid), protocol.errors.invalid) };
  },

  async filter(protocol, nodes) {
    const loads = await besidePlain(protocol, nodes, await nodes.single(), { isFiltered: true });
    await loads.on.probe({ ...MESSAGE, region: 'us' });
    return { ...loads, verify: async () => void (await loads.on.run(0)) };
  },

  async table(protocol, nodes) {
    const node = await nodes.single();
    const loads = await besidePlain(protocol, nodes, node, { settings: { table: { every: '1s' } } });
    const hasAllRows = async (): Promise<void> => {
      await eventually(
        () => admin<{ tables: { topic: string; rows: number }[] }>(node, '/api/v1/tables'),
        ({ tables }) =>
          [...loads.on.sent].every(([name, sent]) => tables.some(({ topic, rows }) => topic === name && rows === sent)),
      );
    };
    return { ...loads, minSeconds: 1.5, settle: hasAllRows, verify: hasAllRows };
  },

  async transactions(protocol, nodes) {
    const loads = await besidePlain(protocol, nodes, await nodes.single(), { isTransactional: true });
    await loads.on.probe(MESSAGE, 'abort');
    return { ...loads, verify: async () => void (await loads.on.run(0)) };
  },

  async forwarding(protocol, nodes) {
    const cluster = await nodes.cluster();
    const [owner, other] = [1, 2];
    const options = { prepare: (topic: string) => cluster.move(topic, 0, owner) };
    const off = await Load.open(protocol, cluster.node(owner), options);
    const on = await Load.open(protocol, cluster.node(other), options);
    return {
      off,
      on,
      nodes: cluster.ids.map((id) => cluster.node(id)),
      async verify() {
        for (const topic of [...off.sent.keys(), ...on.sent.keys()])
          assert.equal(await cluster.portOf(topic, 0), cluster.portsOf(owner).kafka, `${topic} has moved`);
      },
    };
  },
};

async function besidePlain(
  protocol: Protocol,
  nodes: Nodes,
  node: ServerProcess,
  options?: LoadOptions,
): Promise<Omit<Comparison, 'verify'>> {
  const plain = await nodes.single();
  return {
    off: await Load.open(protocol, plain),
    on: await Load.open(protocol, node, options),
    nodes: [...new Set([plain, node])],
  };
}

function rule(effect: string, resource: string, name: string, operation = 'all'): object {
  return { effect, user: '*', operations: [operation], resource, name };
}
