import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { promisify } from 'node:util';
import amqp from 'amqplib';
import { inTime } from '../../support/wait.ts';
import { OUTSIDE } from './network.ts';

export interface ClientOptions {
  readonly host: string;
  readonly password: string;
  /** The file of the certificate authority, if clients use TLS. */
  readonly authority?: string;
}

/** Real clients of the topic `orders`, which remember what was acknowledged. */
export class Clients {
  readonly #options: ClientOptions;
  readonly #written: string[] = [];
  /** How many records the Kafka group and the MQTT session have consumed. */
  #consumed = 0;
  #queued: string | undefined;

  constructor(options: ClientOptions) {
    this.#options = options;
  }

  async subscribe(): Promise<void> {
    await run('mosquitto_sub', [...this.#mqtt, '-c', '-i', 'session', '-E']);
  }

  /** Writes to each partition with Kafka, and once with MQTT and AMQP. */
  async write(label: string): Promise<void> {
    for (const partition of ['0', '1', '2']) {
      await run('kcat', [...this.#kafka(), '-P', '-p', partition, ...PRODUCER], `${label}-${partition}\n`);
      this.#written.push(`${label}-${partition}`);
    }
    await run('mosquitto_pub', [...this.#mqtt, '-m', label]);
    this.#written.push(label);
    await this.#withChannel(async (channel) => {
      channel.sendToQueue('jobs', Buffer.from(label), { persistent: true });
      await channel.waitForConfirms();
    });
    this.#queued = label;
  }

  /** Produces ten records a second while `work` runs. */
  async writeDuring(work: () => Promise<void>): Promise<void> {
    const kcat = spawn('kcat', [...this.#kafka(), '-P', ...PRODUCER], { stdio: ['pipe', 'ignore', 'inherit'] });
    const exited = once(kcat, 'exit');
    const timer = setInterval(() => {
      // kcat reads its input in blocks, so short lines would wait until the end
      const line = `during-${this.#written.length}`.padEnd(1024, '.');
      this.#written.push(line);
      kcat.stdin.write(`${line}\n`);
    }, 100);
    await work().finally(() => clearInterval(timer));
    kcat.stdin.end();
    assert.deepEqual(await inTime('kcat to deliver all records', exited), [0, null]);
  }

  /** The topic has every record once. The group, the session and the queue continue where they stopped. */
  async check(): Promise<void> {
    assertLines(await run('kcat', [...this.#kafka(), '-C', '-t', 'orders', '-e', '-q']), this.#written);
    const unread = this.#written.slice(this.#consumed);
    const group = ['-G', 'group', '-X', 'auto.offset.reset=earliest', '-e', '-q', 'orders'];
    assertLines(await run('kcat', [...this.#kafka(), ...group]), unread);
    this.#consumed = this.#written.length;
    await this.#withChannel(async (channel) => {
      assert.equal(`${(await channel.get('jobs', { noAck: true })).content}`, this.#queued);
    });
  }

  /** The MQTT session has received everything since `subscribe`. */
  async checkSession(): Promise<void> {
    const args = [...this.#mqtt, '-c', '-i', 'session', '-C', `${this.#written.length}`];
    assertLines(await run('mosquitto_sub', args), this.#written);
  }

  /** The addresses that Kafka clients are sent to. */
  async brokers(bootstrap?: string): Promise<string[]> {
    const { brokers } = JSON.parse(await run('kcat', [...this.#kafka(bootstrap), '-L', '-J']));
    return brokers.map(({ name }) => name).sort();
  }

  /** Reads all partitions from a network that reaches the machines, but no pod. */
  async checkFromOutside(bootstrap: string): Promise<void> {
    const kcat = ['kcat', ...this.#kafka(bootstrap), '-C', '-t', 'orders', '-e', '-q'];
    assertLines(await run('ip', ['netns', 'exec', OUTSIDE, ...kcat]), this.#written);
  }

  #kafka(bootstrap = `${this.#options.host}:9092`): string[] {
    const { password, authority } = this.#options;
    const security = authority
      ? ['security.protocol=SASL_SSL', `ssl.ca.location=${authority}`, 'ssl.endpoint.identification.algorithm=https']
      : ['security.protocol=SASL_PLAINTEXT'];
    const login = ['sasl.mechanism=SCRAM-SHA-256', 'sasl.username=admin', `sasl.password=${password}`];
    return ['-b', bootstrap, '-m', '30', ...[...security, ...login].flatMap((setting) => ['-X', setting])];
  }

  get #mqtt(): string[] {
    const { host, password, authority } = this.#options;
    const tls = authority ? ['-p', '8883', '--cafile', authority] : [];
    return ['-h', host, '-u', 'admin', '-P', password, '-t', 'orders', '-q', '1', ...tls];
  }

  async #withChannel(use: (channel) => Promise<void>): Promise<void> {
    const { host: hostname, password, authority } = this.#options;
    const address = { protocol: authority ? 'amqps' : 'amqp', hostname, username: 'admin', password };
    const connection = await amqp.connect(address, authority ? { ca: [readFileSync(authority)] } : {});
    const channel = await connection.createConfirmChannel();
    await channel.assertQueue('jobs', { durable: true });
    await use(channel);
    await channel.close();
    await connection.close();
  }
}

/** `-E` keeps kcat running while it reaches no broker. */
const PRODUCER = ['-t', 'orders', '-E', '-X', 'enable.idempotence=true'];

async function run(program: string, args: readonly string[], input = ''): Promise<string> {
  const running = promisify(execFile)(program, args, { maxBuffer: 64 * 1024 * 1024 });
  running.child.stdin?.on('error', () => {}).end(input);
  return (await inTime(`${program} ${args.join(' ')}`, running)).stdout;
}

function assertLines(output: string, expected: readonly string[]): void {
  const unpadded = (lines: readonly string[]): string[] => lines.map((line) => line.replace(/\.+$/, '')).sort();
  assert.deepEqual(unpadded(output.split('\n').slice(0, -1)), unpadded(expected));
}
