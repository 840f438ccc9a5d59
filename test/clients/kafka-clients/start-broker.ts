import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TestProject } from 'vitest/node';
import { freePort } from '../../support/free-port.ts';
import { ServerProcess } from '../../support/server-process.ts';
import { type ApacheKafka, startApacheKafka } from '../../support/servers/apache-kafka.ts';

declare module 'vitest' {
  interface ProvidedContext {
    /** The broker's address, as `127.0.0.1:PORT`. */
    readonly kafka: string;
  }
}

export type StartedBroker = Omit<ApacheKafka, 'pid'>;

/** Starts one broker that all test files share. */
export default async function provideBroker(project: TestProject): Promise<() => Promise<void>> {
  const { port, stop } = await startBroker();
  project.provide('kafka', `127.0.0.1:${port}`);
  return stop;
}

/** Starts our broker or, with KAFKA=apache, a real Apache Kafka, to verify that the tests' expectations are right. */
export function startBroker(): Promise<StartedBroker> {
  return process.env.KAFKA === 'apache' ? startApacheKafka() : startRobust();
}

/** Starts a RobustMQ node. `sets` holds additional settings, as `path=value`. */
export async function startRobust(sets: readonly string[] = []): Promise<StartedBroker> {
  const data = await mkdtemp(join(tmpdir(), 'robust-kafka-clients-'));
  const ports = { kafka: await freePort(), mqtt: await freePort(), admin: await freePort() };
  let server = new ServerProcess({ data, ports, sets });
  const stop = async (): Promise<void> => {
    await server.kill();
    await rm(data, { recursive: true });
  };
  const restart = async (): Promise<void> => {
    await server.kill();
    server = new ServerProcess({ data, ports, sets });
    await server.ready();
  };
  try {
    await server.ready();
  } catch (error) {
    await stop();
    throw error;
  }
  return { port: ports.kafka, restart, stop };
}
