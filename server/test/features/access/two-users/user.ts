import amqp from 'amqplib';
import { connectAsync } from 'mqtt';
import { connectHttp } from '../../../../../test/clients/access/http-client.ts';
import { connectKafka } from '../../../../../test/clients/access/kafka-client.ts';
import { CODES, RemotingWire } from '../../../../../test/support/remoting-wire.ts';

export const PASSWORD = 'a-secret-word';

/** One user's clients of all protocols, and what they have seen. Every payload names its sender. */
export class User {
  /** All payloads that any of its clients has received. */
  seen = new Set();
  /** The confirmed payloads that the user has not removed itself, by the name that they were sent to. */
  owed = new Map();
  /** Its newest retained payload for each name. */
  retained = new Map();
  #sent = 0;
  #subscribers = [];

  constructor(name, rights) {
    this.name = name;
    this.rights = rights;
  }

  async connect(ports) {
    const login = { user: this.name, password: PASSWORD };
    this.ports = ports;
    this.http = connectHttp(ports, login);
    this.kafka = await connectKafka(ports, login);
    this.wire = new RemotingWire(ports.remoting);
  }

  close() {
    for (const client of [this.http, this.kafka, this.wire]) client?.close();
    for (const client of this.#subscribers.splice(0)) client.end(true);
  }

  payload() {
    return `<${this.name}-${this.#sent++}>`;
  }

  /** Records and returns the payloads in what a client has received. */
  saw(received) {
    const payloads = `${received}`.match(/<[a-z]+-\d+>/g) ?? [];
    for (const payload of payloads) this.seen.add(payload);
    return payloads;
  }

  owe(name, payload) {
    this.owed.set(name, [...(this.owed.get(name) ?? []), payload]);
  }

  rocket(request, name, fields, body) {
    const common = { topic: name.replaceAll('.', '%'), queueId: 0, AccessKey: `${this.name}:${PASSWORD}` };
    return this.wire.must(CODES[request], { ...common, ...fields }, body);
  }

  async channel(use) {
    const login = { username: this.name, password: PASSWORD, vhost: this.rights.vhost ?? '/' };
    const connection = await amqp.connect(
      { hostname: '127.0.0.1', port: this.ports.amqp, ...login },
      { noDelay: true },
    );
    try {
      const channel = await connection.on('error', () => {}).createConfirmChannel();
      const result = await use(channel.on('error', () => {}));
      await channel.close();
      return result;
    } finally {
      await connection.close().catch(() => {});
    }
  }

  /** A client that stays connected, and collects its payloads in `got`. */
  async mqtt(use, options = {}) {
    const got = [];
    const connected = connectAsync(
      `mqtt://127.0.0.1:${this.ports.mqtt}`,
      { protocolVersion: 5, reconnectPeriod: 0, username: this.name, password: PASSWORD, ...options },
      false,
    );
    const client = (await connected).on('error', () => {}).on('message', (_, bytes) => got.push(...this.saw(bytes)));
    this.#subscribers.push(client);
    const closed = new Promise((resolve) => client.once('close', resolve));
    return await Promise.race([use(client, got), closed.then(() => Promise.reject(new Error('disconnected')))]);
  }
}
