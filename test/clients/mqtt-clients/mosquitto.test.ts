import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import type { Program } from '../kafka-clients/program.ts';
import type { Message } from './program.ts';
import { defineClientTests } from './promises.ts';

const run = promisify(execFile);
const POLL_MS = 10;

defineClientTests({ name: 'mosquitto_pub and mosquitto_sub', start: (broker) => new Mosquitto(broker) });

interface ConnectParams {
  readonly id: string;
  readonly version: number;
  readonly clean: boolean;
  readonly will?: Message;
}

/** Each connection is a mosquitto_sub process. No process runs while there is nothing to subscribe to. */
interface Connection extends ConnectParams {
  readonly got: Message[];
  child?: ChildProcess;
}

/** Implements the steps of a program with the commands that a user would type. */
class Mosquitto implements Program {
  readonly #addressArgs: readonly string[];
  readonly #connections = new Map<string, Connection>();
  /** The topic filter of each persistent session, by client id. */
  readonly #filters = new Map<string, string>();

  constructor(broker: string) {
    const [host = '', port = ''] = broker.split(':');
    this.#addressArgs = ['-h', host, '-p', port];
  }

  async do(step: string, words: Readonly<Record<string, unknown>> = {}): Promise<unknown> {
    const id = String(words.id);
    if (step === 'connect') return this.#connect(words as unknown as ConnectParams);
    const connection = this.#connections.get(id);
    if (connection === undefined) throw new Error(`${id} is not connected`);
    switch (step) {
      case 'subscribe':
        return this.#subscribe(connection, String(words.filter));
      case 'publish':
        return this.#publish(connection, words as unknown as Message);
      case 'read': {
        const { got } = connection;
        for (let waited = 0; got.length < Number(words.count) && waited < Number(words.ms); waited += POLL_MS)
          await sleep(POLL_MS);
        return got.splice(0);
      }
      default:
        return stop(connection, step === 'leave' ? 'SIGTERM' : 'SIGKILL');
    }
  }

  async end(): Promise<void> {
    for (const connection of this.#connections.values()) await stop(connection, 'SIGTERM');
  }

  async #connect(words: ConnectParams): Promise<boolean> {
    const { id, will } = words;
    const connection: Connection = { ...words, got: [] };
    this.#connections.set(id, connection);
    const filter = this.#filters.get(id) ?? (will && 'nothing');
    if (filter !== undefined) await this.#subscribe(connection, filter);
    return this.#filters.has(id);
  }

  async #subscribe(connection: Connection, filter: string): Promise<number> {
    const { id, version, clean, will, got } = connection;
    const session = clean ? [] : ['-c', ...(version === 5 ? ['-x', '600'] : [])];
    const willArgs = will && [
      ...['--will-topic', will.topic, '--will-payload', will.payload, '--will-qos', `${will.qos}`],
      ...(will.retain ? ['--will-retain'] : []),
    ];
    const words = [
      '-V',
      version === 5 ? '5' : '311',
      '-i',
      id,
      '-q',
      '2',
      '-t',
      filter,
      ...session,
      ...(willArgs ?? []),
    ];
    // stdbuf forces line buffering on the pipe; -d also prints the packets received from the broker
    const shown = ['-d', '-F', 'got %q %r %t %p'];
    const child = spawn('stdbuf', ['-oL', 'mosquitto_sub', ...this.#addressArgs, ...words, ...shown], {
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    connection.child = child;
    if (!clean) this.#filters.set(id, filter);
    return new Promise((resolve, reject) => {
      child.on('exit', () => reject(new Error('mosquitto_sub has ended')));
      createInterface({ input: child.stdout }).on('line', (line) => {
        const [, granted] = /^Subscribed \(mid: \d+\): (\d+)/.exec(line) ?? [];
        if (granted !== undefined) resolve(Number(granted));
        const [, qos, retain, topic = '', payload = ''] = /^got (\d) (\d) (\S+) (.*)/.exec(line) ?? [];
        if (qos !== undefined) got.push({ topic, payload, qos: Number(qos), retain: retain === '1' });
      });
    });
  }

  async #publish({ version }: Connection, { topic, payload, qos, retain }: Message): Promise<void> {
    const message = ['-t', topic, '-q', `${qos}`, ...(payload === '' ? ['-n'] : ['-m', payload])];
    const words = [...this.#addressArgs, '-V', version === 5 ? '5' : '311', ...message, ...(retain ? ['-r'] : [])];
    await run('mosquitto_pub', words, { timeout: 60_000 });
  }
}

async function stop({ child }: Connection, signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
  if (child?.exitCode === null && child.signalCode === null && child.kill(signal)) await once(child, 'exit');
}
