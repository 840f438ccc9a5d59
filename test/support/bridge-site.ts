import { mkdtemp, rm } from 'node:fs/promises';
import { connect, createServer, type Server, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import mqtt, { type IClientOptions, type IPublishPacket, type MqttClient } from 'mqtt';
import { expect } from 'vitest';
import type { BridgeJson, BridgesJson } from '../../server/src/features/bridges/bridge-routes.ts';
import { freePort } from './free-port.ts';
import { type Ports, ServerProcess } from './server-process.ts';

/** The setting for these bridges, with short delays between attempts. */
export function bridgesSetting(bridges: readonly object[]): string {
  return `brokers.mqtt.bridges=${JSON.stringify(bridges.map((bridge) => ({ maxRestartDelayMs: 200, ...bridge })))}`;
}

export async function bridgesAt(adminPort: number): Promise<readonly BridgeJson[]> {
  const response = await fetch(`http://127.0.0.1:${adminPort}/api/v1/bridges`);
  return ((await response.json()) as BridgesJson).bridges;
}

/** A node that can be started again with the same data and ports. */
export class BridgeSite {
  #server: ServerProcess | undefined;
  #data: string | undefined;
  #sets: readonly string[] = [];
  ports: Partial<Ports> = {};

  get server(): ServerProcess {
    if (this.#server === undefined) throw new Error('the node was never started');
    return this.#server;
  }

  get port(): number {
    return this.ports.mqtt ?? 0;
  }

  async start(sets: readonly string[] = this.#sets): Promise<this> {
    this.#data ??= await mkdtemp(join(tmpdir(), 'robust-bridge-'));
    this.#sets = sets;
    this.ports = { mqtt: await freePort(), ...this.ports };
    this.#server = new ServerProcess({ data: this.#data, ports: this.ports, sets });
    await this.#server.ready();
    return this;
  }

  async bridge(name: string): Promise<BridgeJson | undefined> {
    return (await bridgesAt(this.server.ports.admin)).find((bridge) => bridge.name === name);
  }

  async until(name: string, wanted: Partial<BridgeJson>): Promise<void> {
    await expect.poll(() => this.bridge(name)).toMatchObject(wanted);
  }

  /** The value of the series whose line contains all of `parts`. */
  async metric(...parts: readonly string[]): Promise<number> {
    const text = await (await fetch(`http://127.0.0.1:${this.server.ports.admin}/metrics`)).text();
    const line = text.split('\n').find((one) => !one.startsWith('#') && parts.every((part) => one.includes(part)));
    return Number(line?.split(' ').at(-1));
  }

  async close(): Promise<void> {
    await this.#server?.kill();
    if (this.#data !== undefined) await rm(this.#data, { recursive: true });
  }
}

/** An MQTT 5 client that records what it receives. */
export class Watcher {
  readonly packets: IPublishPacket[] = [];
  readonly client: MqttClient;

  private constructor(client: MqttClient) {
    this.client = client;
    client.on('message', (_topic, _payload, packet) => this.packets.push(packet));
  }

  static async open(port: number, filter?: string | string[], options: IClientOptions = {}): Promise<Watcher> {
    const settings = { host: '127.0.0.1', port, protocolVersion: 5, reconnectPeriod: 100, ...options } as const;
    const watcher = new Watcher(await mqtt.connectAsync(settings));
    if (filter !== undefined) await watcher.client.subscribeAsync(filter, { qos: 2, rap: true });
    return watcher;
  }

  /** Each message as `name payload`. */
  get got(): string[] {
    return this.packets.map(({ topic, payload }) => `${topic} ${payload}`);
  }

  async publish(name: string, payloads: string | readonly string[], qos: 0 | 1 | 2 = 1): Promise<void> {
    // MQTT.js does not keep to the broker's receive maximum by itself
    const window = Math.min(this.client.serverProperties?.receiveMaximum ?? 20, 500);
    for (const rest = [payloads].flat(); rest.length > 0;)
      await Promise.all(rest.splice(0, window).map((payload) => this.client.publishAsync(name, payload, { qos })));
  }

  close(): Promise<void> {
    return this.client.endAsync(true);
  }
}

/** A TCP link to a port on this machine that can be cut, or left open and silent. */
export class Link {
  readonly #server: Server;
  readonly #sockets = new Set<Socket>();
  #isUp = true;
  /** The bytes after which the current connection and the next ones break. */
  #budgets: number[] = [];
  address = '';

  private constructor(to: number) {
    this.#server = createServer((near) => {
      if (!this.#isUp) return void near.destroy();
      const far = connect(to, '127.0.0.1');
      for (const [one, other] of [
        [near, far],
        [far, near],
      ] as const) {
        this.#sockets.add(one);
        one.on('error', () => {}).on('close', () => this.#sockets.delete(one) && other.end());
        one
          .setNoDelay()
          .on('data', (chunk: Buffer) => this.#pass(chunk, other))
          .on('end', () => other.end());
      }
    });
  }

  static async open(to: number): Promise<Link> {
    const link = new Link(to);
    const port = await freePort();
    await new Promise<void>((resolve) => link.#server.listen(port, '127.0.0.1', resolve));
    link.address = `127.0.0.1:${port}`;
    return link;
  }

  cut(): void {
    this.#isUp = false;
    for (const socket of this.#sockets) socket.destroy();
  }

  /** Replaces the earlier plan. The bytes of both directions count. */
  cutAfter(budgets: readonly number[]): void {
    this.#budgets = [...budgets];
  }

  #pass(chunk: Buffer, to: Socket): void {
    if (!to.writable) return;
    const budget = this.#budgets.shift() ?? Infinity;
    to.write(chunk.subarray(0, budget));
    if (budget <= chunk.length) for (const socket of this.#sockets) socket.destroySoon();
    else if (budget < Infinity) this.#budgets.unshift(budget - chunk.length);
  }

  restore(): void {
    this.#isUp = true;
  }

  /** The current connections stay open and carry nothing. New ones work. */
  silence(): void {
    for (const socket of this.#sockets) socket.pause();
  }

  async close(): Promise<void> {
    this.cut();
    await new Promise((resolve) => this.#server.close(resolve));
  }
}

export function numbered(count: number, from = 0): string[] {
  return Array.from({ length: count }, (_, at) => `${from + at}`);
}
