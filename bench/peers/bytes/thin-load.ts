import { execFileSync, spawn } from 'node:child_process';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { ERRORS } from '../../../brokers/kafka/src/error-codes.ts';
import { pem } from '../../../test/clients/mirror/secured-kafka.ts';
import { TLS_PORTS } from '../../../test/support/dial.ts';
import type { Leader } from '../../support/systems.ts';

/** The `result` of load/main.go. */
export interface Result {
  readonly seconds: number;
  readonly writtenBytes: number;
  readonly readBytes: number;
  readonly p99Ms: number;
  readonly cpuSeconds: number;
}

interface Refusal {
  readonly request: string;
  readonly code: number;
}

/** Builds and runs the program in load/. */
export class ThinLoad {
  readonly #program: string;

  constructor(folder: string) {
    this.#program = join(folder, 'thinload');
    execFileSync('go', ['build', '-buildvcs=false', '-o', this.#program], { cwd: join(import.meta.dirname, 'load') });
  }

  /** @param onMeasuring called when the connections are ready */
  async run(leaders: readonly Leader[], flags: object, onMeasuring?: () => void): Promise<Result> {
    const [{ topic, port }] = leaders;
    const authority = TLS_PORTS.has(port) ? pem('authority') : '';
    const all = Object.entries({ ...flags, topic, authority, leaders: JSON.stringify(leaders) });
    const args = all.map(([name, value]) => `-${name}=${value}`);
    const { stdout } = spawn(this.#program, args, { stdio: ['ignore', 'pipe', 'inherit'] });
    for await (const line of createInterface(stdout)) {
      if (line === 'measuring') onMeasuring?.();
      else return resultOf(JSON.parse(line), topic);
    }
    throw new Error(`the load on ${topic} has failed`);
  }
}

function resultOf(outcome: Result | Refusal, topic: string): Result {
  if (!('code' in outcome)) return outcome;
  const [name = 'an unknown error'] = Object.entries(ERRORS).find(([, code]) => code === outcome.code) ?? [];
  throw new Error(`${outcome.request} on ${topic} was answered with ${name} (${outcome.code})`);
}
