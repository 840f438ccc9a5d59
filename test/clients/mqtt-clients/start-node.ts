import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TestProject } from 'vitest/node';
import { ServerProcess } from '../../support/server-process.ts';
import { startMosquitto } from '../../support/servers/mosquitto.ts';

declare module 'vitest' {
  interface ProvidedContext {
    /** The broker's address, as `127.0.0.1:PORT`. */
    readonly mqtt: string;
  }
}

export interface Node {
  readonly port: number;
  /** Kills the node and restarts it with the same data and ports. */
  restart(): Promise<void>;
  stop(): Promise<void>;
}

/**
 * Starts one broker for all test files: a node or, with MQTT=mosquitto, mosquitto as a reference that validates the
 * tests.
 */
export default async function provideNode(project: TestProject): Promise<() => Promise<void>> {
  const { port, stop } = await (process.env.MQTT === 'mosquitto' ? startMosquitto() : startNode());
  project.provide('mqtt', `127.0.0.1:${port}`);
  return stop;
}

export async function startNode(): Promise<Node> {
  const data = await mkdtemp(join(tmpdir(), 'robust-mqtt-clients-'));
  let server = new ServerProcess({ data });
  const stop = async (): Promise<void> => {
    await server.kill();
    await rm(data, { recursive: true });
  };
  try {
    await server.ready();
  } catch (error) {
    await stop();
    throw error;
  }
  const { ports } = server;
  const restart = async (): Promise<void> => {
    await server.kill();
    server = new ServerProcess({ data, ports });
    await server.ready();
  };
  return { port: ports.mqtt, restart, stop };
}
