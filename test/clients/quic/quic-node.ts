import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll } from 'vitest';
import { Peer } from '../../../brokers/mqtt/test/peer.ts';
import { ServerProcess } from '../../support/server-process.ts';
import { dialQuic, type QuicClient, useQuicLibrary } from './quic-client.ts';

useQuicLibrary();
const cleanups: (() => unknown)[] = [];

afterAll(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

export function tempFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), 'robust-quic-test-'));
  cleanups.push(() => rmSync(folder, { recursive: true }));
  return folder;
}

/** A real node whose MQTT listener 0 is plain TCP. The given listeners follow it. */
export class QuicNode extends ServerProcess {
  static async start(
    listeners: readonly object[],
    { data = tempFolder(), sets = [] as string[] } = {},
  ): Promise<QuicNode> {
    const node = new QuicNode({
      data,
      sets: [`brokers.mqtt.listeners=${JSON.stringify([{ port: 0 }, ...listeners])}`, ...sets],
    });
    cleanups.push(() => node.kill());
    await node.ready();
    return node;
  }

  listener(index: number): number {
    return this.portOf(`brokers.mqtt.listeners.${index}.port`);
  }

  async metric(name: string, listener?: number): Promise<number> {
    const text = await (await fetch(`http://127.0.0.1:${this.ports.admin}/metrics`)).text();
    const line = text
      .split('\n')
      .find((one) => one.startsWith(name) && (listener === undefined || one.includes(`listeners.${listener}"`)));
    return Number(line?.split(' ').at(-1));
  }
}

/** Like `dialQuic`, and closes the connection after the file's tests. */
export async function dial(...args: Parameters<typeof dialQuic>): Promise<QuicClient> {
  const quic = await dialQuic(...args);
  cleanups.push(() => quic.close());
  return quic;
}

/** Sends a CONNECT on the control stream of a new connection, and waits for the answer. */
export async function logIn(port: number, clientId: string, { certificate = '', ...connect } = {}) {
  const quic = await dial(port, { certificate });
  const control = await Peer.connect(quic.openStream(), clientId, connect);
  return { quic, control };
}
