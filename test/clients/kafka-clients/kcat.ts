import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import type { Login } from './clients.ts';
import type { Program } from './program.ts';

const run = promisify(execFile);
const POLL_MS = 10;

interface ProduceParams {
  readonly topic: string;
  readonly values: readonly string[];
  readonly codec: string;
  readonly idempotent: boolean;
}

/** Implements a program's steps with kcat commands, as a user would type them. */
export class Kcat implements Program {
  readonly #connectionArgs: readonly string[];
  readonly #received: string[] = [];
  #member: ChildProcess | undefined;

  constructor(broker: string, login?: Login) {
    this.#connectionArgs = ['-b', broker, ...(login === undefined ? [] : settingsOf(login))];
  }

  async do(step: string, words: Readonly<Record<string, unknown>> = {}): Promise<unknown> {
    switch (step) {
      case 'topics': {
        const { topics } = JSON.parse(await this.#kcat('', '-L', '-J'));
        return topics.map(({ topic }: { readonly topic: string }) => topic);
      }
      case 'produce':
        return this.#produce(words as unknown as ProduceParams);
      case 'join':
        return this.#join(String(words.group), String(words.topic));
      case 'read':
        for (
          let waited = 0;
          this.#received.length < Number(words.count) && waited < Number(words.ms);
          waited += POLL_MS
        )
          await sleep(POLL_MS);
        return this.#received.splice(0);
      case 'leave':
        return this.end();
      default:
        throw new Error(`kcat does not support the step ${step}`);
    }
  }

  /** Stops the consumer with SIGTERM, on which kcat commits what it has printed and leaves the group. */
  async end(): Promise<void> {
    if (this.#member?.kill('SIGTERM') === true) await once(this.#member, 'exit');
  }

  #produce({ topic, values, codec, idempotent }: ProduceParams): Promise<string> {
    const settings = ['-X', 'acks=all', '-X', `enable.idempotence=${idempotent}`];
    return this.#kcat(values.map((value) => `${value}\n`).join(''), '-P', '-t', topic, '-z', codec, ...settings);
  }

  #join(group: string, topic: string): void {
    const settings = ['-X', 'auto.offset.reset=earliest', '-X', 'heartbeat.interval.ms=500'];
    const member = spawn('kcat', [...this.#connectionArgs, '-G', group, '-q', '-u', ...settings, topic], {
      stdio: ['ignore', 'pipe', 'ignore'],
    });
    createInterface({ input: member.stdout }).on('line', (line) => this.#received.push(line));
    this.#member = member;
  }

  async #kcat(input: string, ...words: string[]): Promise<string> {
    const running = run('kcat', [...this.#connectionArgs, ...words], { timeout: 60_000 });
    running.child.stdin?.end(input);
    return (await running).stdout;
  }
}

function settingsOf({ mechanism, user, password, authority }: Login): string[] {
  const settings = {
    'security.protocol': 'SASL_SSL',
    'sasl.mechanism': mechanism,
    'sasl.username': user,
    'sasl.password': password,
    'ssl.ca.location': authority,
  };
  return Object.entries(settings).flatMap(([name, value]) => ['-X', `${name}=${value}`]);
}
