/** The kcat clients of the events benchmark. Each returns how long its transfer took, in seconds. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';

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

async function kcat({ port, topic }: Target, flags: readonly string[]): Promise<number> {
  const began = performance.now();
  const child = spawn('kcat', ['-b', `127.0.0.1:${port}`, '-t', topic, ...flags], {
    stdio: ['ignore', 'ignore', 'inherit'],
  });
  const [code] = await once(child, 'exit');
  if (code !== 0) throw new Error(`kcat exited with code ${code}`);
  return (performance.now() - began) / 1000;
}
