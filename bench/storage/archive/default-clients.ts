/** Real producers with their default settings. Each writes at full speed until it is killed or its input ends. */
import { type ChildProcess, spawn } from 'node:child_process';
import { join } from 'node:path';
import { pipeline, Readable } from 'node:stream';
import type { Ports } from '../../../test/support/server-process.ts';
import { kafkaJars } from '../../../test/support/servers/apache-kafka.ts';

export interface DefaultClient {
  readonly valueBytes: number;
  readonly unit: 'MB/s' | 'messages/s';
  /** Set if the input could run out during a longer warm-up. */
  readonly maxWarmSeconds?: number;
  start(ports: Ports, topic: string): ChildProcess;
}

const KAFKA_VALUE_BYTES = 1000;

export const DEFAULT_CLIENTS: Readonly<Record<string, DefaultClient>> = {
  java: { valueBytes: KAFKA_VALUE_BYTES, unit: 'MB/s', start: startJava },
  'kcat-idempotent': kcat(['-X', 'enable.idempotence=true']),
  kcat: kcat([]),
  mqtt: mosquittoPub(100, 60_000, 'messages/s'),
  'mqtt-large': mosquittoPub(250_000, 600, 'MB/s'),
};

function startJava({ kafka }: Ports, topic: string): ChildProcess {
  const flags = `--topic ${topic} --num-records 100000000 --throughput -1 --record-size ${KAFKA_VALUE_BYTES} --producer-props bootstrap.servers=127.0.0.1:${kafka}`;
  const tool = ['-cp', join(kafkaJars(), '*'), 'org.apache.kafka.tools.ProducerPerformance'];
  return spawn('java', [...tool, ...flags.split(' ')], { stdio: 'ignore' });
}

function kcat(flags: readonly string[]): DefaultClient {
  const chunk = Buffer.from(
    Array.from({ length: 1000 }, (_, key) => `${key}:${'x'.repeat(KAFKA_VALUE_BYTES)}\n`).join(''),
  );
  const start = ({ kafka }: Ports, topic: string) =>
    spawnWithInput('kcat', ['-P', '-K', ':', '-b', `127.0.0.1:${kafka}`, '-t', topic, ...flags], chunk, 100_000);
  return { valueBytes: KAFKA_VALUE_BYTES, unit: 'MB/s', start };
}

/** The count is limited because mosquitto_pub queues all its input, and has only 65,535 packet ids. */
function mosquittoPub(valueBytes: number, count: number, unit: DefaultClient['unit']): DefaultClient {
  const chunk = Buffer.from(`${'x'.repeat(valueBytes)}\n`.repeat(count / 100));
  const start = ({ mqtt }: Ports, topic: string) =>
    spawnWithInput('mosquitto_pub', ['-h', '127.0.0.1', '-p', `${mqtt}`, '-t', topic, '-q', '1', '-l'], chunk, 100);
  return { valueBytes, unit, maxWarmSeconds: 1, start };
}

function spawnWithInput(command: string, flags: readonly string[], chunk: Buffer, times: number): ChildProcess {
  const child = spawn(command, flags, { stdio: ['pipe', 'ignore', 'inherit'] });
  // the pipe breaks when the client is killed
  pipeline(Readable.from(new Array(times).fill(chunk)), child.stdin, () => {});
  return child;
}
