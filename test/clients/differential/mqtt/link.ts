/** A TCP connection that sends and parses MQTT packets, and can wait until received packets satisfy a condition. */
import { connect, type Socket } from 'node:net';
import mqttPacket, { type Packet } from 'mqtt-packet';

/** Only a failing scenario waits this long. */
const TIMEOUT_MS = 45_000;

/** Wakes whoever waits for a condition, after each event on any link of a scenario. */
export class Events {
  readonly #checks = new Set<() => void>();

  notify(): void {
    for (const check of this.#checks) check();
  }

  async until(what: string, holds: () => boolean): Promise<void> {
    if (holds()) return;
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const check = (): void => void (holds() && resolve());
    const timer = setTimeout(() => reject(new Error(`timed out waiting for ${what}`)), TIMEOUT_MS);
    this.#checks.add(check);
    await promise.finally(() => {
      clearTimeout(timer);
      this.#checks.delete(check);
    });
  }
}

export class Link {
  readonly socket: Socket;
  isClosed = false;
  readonly #options: { protocolVersion: number };
  readonly #events: Events;
  /** Packets other than deliveries that no request has taken yet. */
  readonly #answers: Packet[] = [];

  constructor(port: number, protocolVersion: number, events: Events, onDelivery: (packet: Packet) => void) {
    this.#options = { protocolVersion };
    this.#events = events;
    const parser = mqttPacket.parser(this.#options).on('packet', (packet) => {
      if (packet.cmd === 'publish' || packet.cmd === 'pubrel') onDelivery(packet);
      else this.#answers.push(packet);
    });
    this.socket = connect({ port, host: '127.0.0.1', noDelay: true });
    this.socket.on('error', () => {}); // 'close' follows
    this.socket.on('data', (chunk: Buffer) => {
      parser.parse(chunk);
      events.notify();
    });
    this.socket.on('close', () => {
      this.isClosed = true;
      events.notify();
    });
  }

  send(packet: Packet): void {
    if (this.socket.writable) this.socket.write(mqttPacket.generate(packet, this.#options));
  }

  async request<Cmd extends Packet['cmd']>(packet: Packet, cmd: Cmd): Promise<Extract<Packet, { cmd: Cmd }>> {
    const isAnswer = (each: Packet): each is Extract<Packet, { cmd: Cmd }> =>
      each.cmd === cmd && each.messageId === packet.messageId;
    this.send(packet);
    await this.until(cmd, () => this.#answers.some(isAnswer));
    const [answer] = this.#answers.filter(isAnswer);
    this.#answers.splice(this.#answers.indexOf(answer), 1);
    return answer;
  }

  /** @throws when the connection closes first */
  async until(what: string, holds: () => boolean): Promise<void> {
    await this.#events.until(what, () => this.isClosed || holds());
    if (!holds()) throw new Error(`closed before ${what}, after ${JSON.stringify(this.#answers)}`);
  }

  closed(): Promise<void> {
    return this.#events.until('the broker to close the connection', () => this.isClosed);
  }
}
