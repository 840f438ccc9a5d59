import { execFile } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { java } from '../../test/rocketmq-clients/scenarios.ts';
import { prepare } from '../../test/support/remoting-wire.ts';
import type { RocketPorts } from '../../test/support/servers/apache-rocketmq.ts';
import { Latencies } from './latencies.ts';
import type { Outcome } from './row.ts';

export interface RocketShape {
  readonly protocol: keyof RocketPorts;
  readonly bytes: number;
  /** Maximum unacknowledged messages from the producer. */
  readonly inFlight: number;
}

/** Time for the client's JIT to warm up. It is not counted. */
const WARM_SECONDS = 2;
/** Extra time allowed for startup and the first message. */
const GRACE_SECONDS = 90;
let runs = 0;

/**
 * Runs Apache's Java clients: a producer and a push consumer on a topic with four queues. A message counts when it is
 * both acknowledged and consumed.
 */
export async function rocketLoad(ports: RocketPorts, shape: RocketShape, seconds: number): Promise<Outcome> {
  const { protocol, bytes, inFlight: underWay } = shape;
  const topic = `bench-${runs++}`;
  await prepare(ports.remoting, [topic], [topic]);
  const home = await mkdtemp(join(tmpdir(), 'robust-bench-'));
  // the optimising compiler would occupy the broker's core for longer than a run lasts
  const flags = ['-XX:+UseSerialGC', '-XX:TieredStopAtLevel=1'];
  const [file = '', ...command] = java(protocol === 'grpc' ? 'Load5' : 'Load4', home, flags);
  const words = [`127.0.0.1:${ports[protocol]}`, topic, bytes, underWay, WARM_SECONDS, seconds].map(String);
  const timeout = (seconds + GRACE_SECONDS) * 1000;
  const running = promisify(execFile)(file, [...command, ...words], { timeout, killSignal: 'SIGKILL' });
  const { stdout } = await running.finally(() => rm(home, { recursive: true }));
  const [acknowledged = 0, received = 0, all = 0] = stdout.split('counted ')[1]?.split(' ').map(Number) ?? [];
  // `amount` covers the whole run, as the broker's CPU time does. `seconds` is scaled so that amount / seconds is the
  // rate without the warm-up.
  const rate = Math.min(acknowledged, received) / seconds;
  return { amount: all, seconds: all / rate, latencies: new Latencies(), lost: 0 };
}
