import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { java } from '../../../test/clients/rocketmq-clients/scenarios.ts';
import { prepare } from '../../../test/support/remoting-wire.ts';
import type { RocketPorts } from '../../../test/support/servers/apache-rocketmq.ts';
import { javaLoad } from '../../support/java-load.ts';
import type { Load } from '../../support/load.ts';

export interface RocketShape {
  readonly protocol: keyof RocketPorts;
  readonly bytes: number;
  /** Maximum unacknowledged messages from the producer. */
  readonly inFlight: number;
}

let runs = 0;

/**
 * Runs Apache's Java clients: a producer and a push consumer on a topic with four queues. A message counts when it is
 * both acknowledged and consumed.
 */
export async function rocketLoad(ports: RocketPorts, shape: RocketShape): Promise<Load> {
  const { protocol, bytes, inFlight } = shape;
  const topic = `bench-${runs++}`;
  await prepare(ports.remoting, [topic], [topic]);
  const home = await mkdtemp(join(tmpdir(), 'robust-bench-'));
  const [, ...command] = java(protocol === 'grpc' ? 'Load5' : 'Load4', home, []);
  return javaLoad([...command, `127.0.0.1:${ports[protocol]}`, topic, bytes, inFlight], () =>
    rm(home, { recursive: true }),
  );
}
