import { setTimeout as sleep } from 'node:timers/promises';
import mqttPacket from 'mqtt-packet';
import { dial } from '../../support/dial.ts';

const IN_FLIGHT = 10;
const RETAINED = 'crash/sessions/retained';

/**
 * Devices with persistent sessions: publishers that resend QoS 2 messages as specified, and readers that connect and
 * disconnect. Each message must reach each reader once and in order, whenever the server is killed. A new subscriber
 * must never see a retained value older than one seen or acknowledged before.
 */
export class MqttSessions {
  readonly violations = [];
  readonly #publishers;
  readonly #readers;
  readonly #retained;

  constructor(port, random) {
    const report = (anomaly, detail) => this.violations.push({ anomaly, detail });
    this.#publishers = ['p0', 'p1'].map((name) => new Publisher(name, port));
    this.#readers = ['r0', 'r1', 'r2'].map((name) => new Reader(name, port, random, this.#publishers, report));
    this.#retained = new RetainedChecker(port, report);
  }

  get members() {
    return [...this.#publishers, ...this.#readers, this.#retained];
  }

  get counts() {
    const sum = (all, name) => all.reduce((total, each) => total + each[name], 0);
    return {
      published: sum(this.#publishers, 'acknowledged'),
      delivered: sum(this.#readers, 'count'),
      repeated: sum(this.#readers, 'repeated'),
      connections: sum(this.#readers, 'connections'),
      retained: this.#retained.acknowledged,
      looks: this.#retained.looks,
    };
  }

  /** Readers subscribe before anything is published. */
  async run(signal) {
    const reading = this.#readers.map((reader) => reader.run(signal));
    while (!this.#readers.every((reader) => reader.isSubscribed) && !signal.aborted) await sleep(5);
    await Promise.all([...this.#publishers, this.#retained].map((each) => each.run(signal)));
    for (const reader of this.#readers) reader.stay();
    await Promise.all(reading);
  }

  stop() {
    for (const each of [...this.#publishers, this.#retained]) each.stop();
  }

  describe() {
    return this.#readers.map((reader) => reader.describe()).join('; ');
  }
}

/** Connects once per call to `session`, and passes each packet to `on`. */
class Client {
  readonly errors = new Map();
  readonly name;
  readonly port;
  #version;
  #socket;

  constructor(name, port, version = 4) {
    this.name = name;
    this.port = port;
    this.#version = version;
  }

  async session(signal, on, options = {}) {
    const socket = dial(this.port);
    this.#socket = socket;
    const closed = new Promise((resolve) => socket.once('close', resolve));
    socket.on('error', () => {}); // 'close' follows
    const abort = () => socket.destroy();
    signal.addEventListener('abort', abort);
    const parser = mqttPacket.parser({ protocolVersion: this.#version });
    const clientId = `session-${this.name}`;
    const hello = { cmd: 'connect', clientId, protocolVersion: this.#version, clean: false, keepalive: 60, ...options };
    socket.on('connect', () => this.send(hello));
    socket.on('data', (bytes) => parser.parse(bytes));
    parser.on('error', (error) => this.fail(error.message));
    parser.on('packet', on);
    await closed;
    signal.removeEventListener('abort', abort);
    await sleep(20);
  }

  send(packet) {
    if (!this.#socket.destroyed) this.#socket.write(mqttPacket.generate(packet, { protocolVersion: this.#version }));
  }

  hangUp() {
    this.#socket?.destroy();
  }

  end() {
    this.#socket?.end();
  }

  fail(what) {
    this.errors.set(what, (this.errors.get(what) ?? 0) + 1);
    this.hangUp();
  }
}

class Publisher extends Client {
  acknowledged = 0;
  sent = 0;
  /** The unacknowledged messages by packet id, in the order of sending. */
  #inFlight = new Map();
  #stopping = false;

  stop() {
    this.#stopping = true;
  }

  async run(signal) {
    while (!signal.aborted && !(this.#stopping && this.#inFlight.size === 0))
      await this.session(signal, (packet) => this.#on(packet));
  }

  #on({ cmd, messageId, returnCode, sessionPresent }) {
    if (cmd === 'connack') {
      if (returnCode !== 0) return this.fail(`connect refused: ${returnCode}`);
      if (!sessionPresent && this.sent > 0) return this.fail('its session is lost');
      for (const [id, flight] of this.#inFlight)
        if (flight.released) this.send({ cmd: 'pubrel', messageId: id });
        else this.#publish(id, flight.sequence, true);
    } else if (cmd === 'pubrec') {
      const flight = this.#inFlight.get(messageId);
      if (flight !== undefined) flight.released = true;
      this.send({ cmd: 'pubrel', messageId });
    } else if (cmd === 'pubcomp' && this.#inFlight.delete(messageId)) this.acknowledged++;
    while (!this.#stopping && this.#inFlight.size < IN_FLIGHT) {
      const sequence = this.sent++;
      const id = 1 + (sequence % 65_535);
      this.#inFlight.set(id, { sequence, released: false });
      this.#publish(id, sequence, false);
    }
    if (this.#stopping && this.#inFlight.size === 0) this.end();
  }

  #publish(messageId, sequence, dup) {
    const payload = `${sequence}`;
    this.send({ cmd: 'publish', topic: `crash/sessions/${this.name}`, payload, qos: 2, dup, retain: false, messageId });
  }
}

class Reader extends Client {
  count = 0;
  repeated = 0;
  connections = 0;
  isSubscribed = false;
  #random;
  #publishers;
  #report;
  /** The packet ids received but not yet released, which are part of the client's session state. */
  #ids = new Set();
  #next = new Map();
  #isStaying = false;

  constructor(name, port, random, publishers, found) {
    super(name, port);
    this.#random = random;
    this.#publishers = publishers;
    this.#report = found;
  }

  describe() {
    return `${this.name} has ${[...this.#next].map(([topic, next]) => `${topic.split('/').at(-1)}: ${next}`).join(', ')}`;
  }

  /** Stays connected until it has received everything. */
  stay() {
    this.#isStaying = true;
    if (this.#hasAll()) this.end();
  }

  async run(signal) {
    while (!signal.aborted && !(this.#isStaying && this.#hasAll())) {
      const leaving = setTimeout(() => !this.#isStaying && this.hangUp(), 100 + this.#random.next() * 1500);
      await this.session(signal, (packet) => this.#on(packet));
      clearTimeout(leaving);
      if (!this.#isStaying && this.#random.next() < 0.3) await sleep(this.#random.next() * 500);
    }
  }

  #hasAll() {
    return this.#publishers.every(({ name, sent }) => (this.#next.get(`crash/sessions/${name}`) ?? 0) === sent);
  }

  #on({ cmd, messageId, returnCode, sessionPresent, topic, payload }) {
    if (cmd === 'connack') {
      if (returnCode !== 0) return this.fail(`connect refused: ${returnCode}`);
      this.connections++;
      if (this.isSubscribed && !sessionPresent) this.#report('session lost', this.name);
      if (!this.isSubscribed)
        for (const filter of this.#publishers.map(({ name }) => `crash/sessions/${name}`))
          this.send({ cmd: 'subscribe', messageId: 9, subscriptions: [{ topic: filter, qos: 2 }] });
    } else if (cmd === 'suback') this.isSubscribed = true;
    else if (cmd === 'publish') {
      if (this.#ids.has(messageId)) this.repeated++;
      else this.#take(messageId, topic, Number(payload));
      this.send({ cmd: 'pubrec', messageId });
    } else if (cmd === 'pubrel') {
      this.#ids.delete(messageId);
      this.send({ cmd: 'pubcomp', messageId });
      if (this.#isStaying && this.#hasAll() && this.#ids.size === 0) this.end();
    }
  }

  #take(messageId, topic, sequence) {
    this.#ids.add(messageId);
    this.count++;
    const next = this.#next.get(topic) ?? 0;
    if (sequence > next) this.#report('lost', `${this.name} got ${topic} ${sequence}, ${next} is missing`);
    if (sequence < next) this.#report('duplicated', `${this.name} got ${topic} ${sequence} again, it was at ${next}`);
    this.#next.set(topic, sequence + 1);
  }
}

/** Publishes an increasing retained value, and periodically reads it as a new subscriber. */
class RetainedChecker extends Client {
  acknowledged = 0;
  looks = 0;
  #report;
  #sent = 0;
  #stopping = false;

  constructor(port, found) {
    super('retained', port);
    this.#report = found;
  }

  stop() {
    this.#stopping = true;
  }

  async run(signal) {
    const looking = this.#pollRetained(signal);
    while (!signal.aborted && !this.#stopping) {
      await this.session(signal, ({ cmd, messageId }) => {
        if (cmd === 'puback') this.acknowledged = Math.max(this.acknowledged, messageId);
        if (this.#stopping) return this.end();
        if (cmd === 'connack' || cmd === 'puback') setTimeout(() => this.#publish(), 5);
      });
    }
    await looking;
  }

  #publish() {
    const messageId = (this.#sent++ % 65_535) + 1;
    this.send({ cmd: 'publish', topic: RETAINED, payload: `${this.#sent}`, qos: 1, retain: true, messageId });
  }

  async #pollRetained(signal) {
    const newcomer = new Client('newcomer', this.port);
    let newest = 0;
    while (!signal.aborted && !this.#stopping) {
      const minimum = Math.max(newest, this.acknowledged);
      let value: number | undefined;
      await newcomer.session(
        signal,
        ({ cmd, returnCode, payload }) => {
          if (cmd === 'connack' && returnCode === 0)
            newcomer.send({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic: RETAINED, qos: 1 }] });
          if (cmd === 'suback') setTimeout(() => newcomer.end(), 100);
          if (cmd !== 'publish' || value !== undefined) return;
          value = Number(payload);
          newcomer.end();
        },
        { clean: true },
      );
      if (value === undefined) continue; // the server was killed meanwhile, or is slow
      this.looks++;
      if (value < minimum)
        this.#report('older retained value', `got ${value}, but ${minimum} had already been seen or acknowledged`);
      newest = value;
    }
  }
}
