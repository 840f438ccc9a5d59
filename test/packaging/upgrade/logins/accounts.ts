import assert from 'node:assert/strict';
import type { ClusterNodes } from '../../../support/cluster-nodes.ts';
import type { Ports } from '../../../support/server-process.ts';
import { until } from '../../../support/wait.ts';
import { enqueue, isRefusal, kafkaAt, type Login, produce, publish, withChannel } from './clients.ts';
import { QUEUE, TOPIC } from './writers.ts';

type Attempt = (ports: Ports) => Promise<unknown>;

/** Users, rules and permissions that one node has stored, and that nodes of both releases must enforce. */
export class Accounts {
  readonly #nodes: ClusterNodes;
  readonly #allowed = new Map<string, Attempt>();
  readonly #refused = new Map<string, Attempt>();

  constructor(nodes: ClusterNodes) {
    this.#nodes = nodes;
  }

  /** Adds a set of users through this node. Their names end with `suffix`. */
  async add(id: number, suffix: string): Promise<void> {
    const call = (method: string, path: string, body?: object) => this.#nodes.admin(id, method, path, body);
    const addUser = async (name: string, role: string, password = `password-of-${name}`): Promise<Login> => {
      await call('PUT', `users/${name}-${suffix}`, { role, password });
      return { username: `${name}-${suffix}`, password };
    };

    const replaced = await addUser('app', 'write', 'the-first-password');
    const app = await addUser('app', 'write');
    const viewer = await addUser('viewer', 'read');
    const deleted = await addUser('former', 'write');
    await call('DELETE', `users/${deleted.username}`);
    for (const [name, attempt] of writesOf(app)) this.#allowed.set(name, attempt);
    for (const login of [replaced, viewer, deleted])
      for (const [name, attempt] of writesOf(login)) this.#refused.set(name, attempt);

    const meter = await addUser('meter', 'none');
    const rule = { user: meter.username, operations: ['write'], resource: 'mqtt-topic' };
    await call('POST', 'rules', { ...rule, effect: 'allow', name: 'meters/#' });
    await call('POST', 'rules', { ...rule, effect: 'deny', name: 'meters/sealed' });
    this.#allowed.set(`${meter.username} publishes`, (ports) => publish(ports, meter, 'meters/1', 'probe'));
    for (const name of ['meters/sealed', TOPIC])
      this.#refused.set(`${meter.username} publishes to ${name}`, (ports) => publish(ports, meter, name, 'probe'));

    const shop = await addUser('shop', 'none');
    await call('PUT', `/api/permissions/%2F/${shop.username}`, { configure: '^orders', write: '^$', read: '^orders' });
    const declare = (queue: string) => (ports: Ports) => withChannel(ports, shop, (one) => one.assertQueue(queue));
    this.#allowed.set(`${shop.username} declares its queue`, declare(`orders-${suffix}`));
    this.#refused.set(`${shop.username} declares another queue`, declare('invoices'));
  }

  /** Tries everything at every node. @returns the number of attempts */
  async check(): Promise<number> {
    await Promise.all(this.#nodes.ids.map((id) => this.#checkAt(id)));
    return this.#nodes.ids.length * (this.#allowed.size + this.#refused.size);
  }

  async #checkAt(id: number): Promise<void> {
    const ports = this.#nodes.portsOf(id);
    // The last change of `add` is among these, so afterwards the node has applied all of them.
    for (const [name, attempt] of this.#allowed)
      await until(`${name} at node ${id}`, () => attempt(ports).then(() => true));
    // together, because a node delays each refused login
    await Promise.all(
      [...this.#refused].map(([name, attempt]) =>
        assert.rejects(attempt(ports), isRefusal, `${name} at node ${id} is not refused`),
      ),
    );
    await assert.rejects(publish(ports, undefined, TOPIC, 'probe'), isRefusal);
    assert.equal((await fetch(`http://127.0.0.1:${ports.admin}/api/v1/topics`)).status, 401);
  }
}

function writesOf(login: Login): [name: string, Attempt][] {
  const who = `${login.username}:${login.password}`;
  return [
    ...(['plain', 'scram-sha-256', 'scram-sha-512'] as const).map((mechanism): [string, Attempt] => [
      `${who} produces with ${mechanism}`,
      (ports) => produce(kafkaAt(ports, login, mechanism), TOPIC, 'probe'),
    ]),
    [`${who} publishes`, (ports) => publish(ports, login, TOPIC, 'probe')],
    [`${who} enqueues`, (ports) => enqueue(ports, login, QUEUE, 'probe')],
  ];
}
