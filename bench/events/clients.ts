/** The real clients of the events benchmark. Each returns how long its transfer took, in seconds. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { kafkaJars } from '../../test/support/servers/apache-kafka.ts';
import { EVENT_BYTES } from './event-file.ts';

export interface Target {
  readonly port: number;
  readonly topic: string;
}

export function produceByKcat(target: Target, file: string, codec: string): Promise<number> {
  return kcat(target, ['-P', '-K', '\t', '-z', codec, '-X', 'enable.idempotence=true', '-l', file]);
}

/** Reads `count` records from the start. kcat would otherwise pause for a second whenever its queue is full. */
export function readByKcat(target: Target, count: number): Promise<number> {
  const queue = ['-X', 'queued.min.messages=10000000', '-X', 'queued.max.messages.kbytes=1000000'];
  return kcat(target, ['-C', '-q', '-o', 'beginning', '-c', `${count}`, ...queue]);
}

/** Kafka's own producer test, with batches of 256 KB. The time excludes the start of the JVM. */
export async function produceByJava({ port, topic }: Target, count: number, payloads: string): Promise<number> {
  const { stdout } = await promisify(execFile)('java', [
    ...['-cp', join(kafkaJars(), '*'), 'org.apache.kafka.tools.ProducerPerformance'],
    ...['--topic', topic, '--num-records', `${count}`, '--throughput', '-1', '--payload-file', payloads],
    ...['--producer-props', `bootstrap.servers=127.0.0.1:${port}`, 'batch.size=262144'],
  ]);
  const summary = new RegExp(`^${count} records sent, ([\\d.]+) records/sec`, 'm').exec(stdout);
  if (summary === null) throw new Error(`The producer did not send ${count * EVENT_BYTES} bytes:\n${stdout}`);
  return count / Number(summary[1]);
}

async function kcat({ port, topic }: Target, flags: readonly string[]): Promise<number> {
  const began = performance.now();
  const child = spawn('kcat', ['-b', `127.0.0.1:${port}`, '-t', topic, ...flags], {
    stdio: ['ignore', 'ignore', 'inherit'],
  });
  const [code] = await once(child, 'exit');
  if (code !== 0) throw new Error(`kcat exited with code ${code}`);
  return (performance.now() - began) / 1000;
}
