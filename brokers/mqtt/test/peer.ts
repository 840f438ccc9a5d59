import mqttPacket from 'mqtt-packet';
import { Wire } from './wire.ts';

/** A scripted client that sends and receives individual packets. */
export class Peer {
  readonly #wire;
  readonly #version;

  constructor(port, version = 5) {
    this.#wire = new Wire(port);
    this.#version = version;
  }

  /** Connects and returns the peer, with the broker's response in its `connack` property. */
  static async connect(port, clientId, { version = 5, ...options } = {}) {
    const peer = new Peer(port, version);
    peer.send({ cmd: 'connect', protocolVersion: version, clientId, clean: true, keepalive: 60, ...options });
    return Object.assign(peer, { connack: await peer.next() });
  }

  send(packet) {
    this.#wire.send(mqttPacket.generate(packet, { protocolVersion: this.#version }));
  }

  /** Returns the next packet, `closed` if the connection has closed, or `silence` on timeout. */
  async next(timeoutMs) {
    const bytes = await this.#wire.next(timeoutMs);
    if (typeof bytes === 'string') return bytes;
    const parser = mqttPacket.parser({ protocolVersion: this.#version });
    return new Promise((resolve) => {
      parser.on('packet', resolve);
      parser.parse(bytes);
    });
  }

  async subscribe(topic, options = { qos: 1 }, properties = undefined) {
    this.send({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic, ...options }], properties });
    return (await this.next()).granted;
  }

  /** Publishes a message. With QoS 1 and 2, also waits for the acknowledgement. */
  async publish(topic, payload, { qos = 1, messageId = 1, ...more } = {}) {
    this.send({ cmd: 'publish', topic, payload, qos, messageId, dup: false, retain: false, ...more });
    if (qos > 0) await this.next();
    if (qos < 2) return;
    this.send({ cmd: 'pubrel', messageId });
    await this.next();
  }

  /** Returns the payloads received until nothing arrives for `quietMs`, acknowledging each. */
  async payloads(quietMs = 150) {
    const found = [];
    for (let packet = await this.next(quietMs); packet.cmd !== undefined; packet = await this.next(quietMs))
      found.push(...this.#acknowledge(packet));
    return found;
  }

  /** Waits for `count` payloads and returns them. */
  async take(count) {
    const found = [];
    while (found.length < count) {
      const packet = await this.next();
      if (packet.cmd === undefined) throw new Error(`${packet} after ${found}`);
      found.push(...this.#acknowledge(packet));
    }
    return found;
  }

  /** Waits for `count` payloads and also returns any that follow, so that a comparison detects extra messages. */
  async atLeast(count) {
    return [...(await this.take(count)), ...(await this.payloads())];
  }

  /** Acknowledges a packet. @returns its payload, if it is a PUBLISH */
  #acknowledge({ cmd, qos, messageId, payload }) {
    if (cmd === 'publish' && qos > 0) this.send({ cmd: qos === 1 ? 'puback' : 'pubrec', messageId });
    if (cmd === 'pubrel') this.send({ cmd: 'pubcomp', messageId });
    return cmd === 'publish' ? [payload.toString()] : [];
  }

  /** Sends the packets in one write and disconnects without waiting for a response. */
  end(...packets) {
    const options = { protocolVersion: this.#version };
    this.#wire.socket.end(Buffer.concat(packets.map((packet) => mqttPacket.generate(packet, options))));
  }

  /** Stops reading from the socket. */
  pause() {
    this.#wire.socket.pause();
  }

  /** Closes the socket without a DISCONNECT. */
  drop() {
    this.#wire.destroy();
  }

  async leave(properties = undefined) {
    this.send({ cmd: 'disconnect', properties });
    await this.#wire.closes();
  }
}
