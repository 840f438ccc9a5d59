// Nodes of the checkout in which this is called, and clients for them.
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, mkdirSync, mkdtempSync, openSync, readFileSync, rmSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';

export const HERE = import.meta.dirname;
export const ROOT = process.cwd();
export const SERVER = join(ROOT, 'bin/robust-server');
export const WORK = mkdtempSync(join(tmpdir(), 'released-'));
export const require = createRequire(join(ROOT, 'package.json'));
export const PASSWORDS = { admin: 'admin-sample', billing: 'billing-sample', 'meter-7': 'meter-sample' };

/** Forty ports from here on are used. */
const FIRST_PORT = Number(process.env.FIRST_PORT ?? 25100);
/** The members have stored each other's, so these three cannot be chosen. */
export const metaPort = (id) => 25645 + id;

const running = new Set();
process.on('exit', () => {
  for (const child of running) child.kill('SIGKILL');
  if (process.env.KEEP) console.error(`kept: ${WORK}`);
  else rmSync(WORK, { recursive: true, force: true, maxRetries: 5 });
});
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1));

/** Its output with each byte as a character. @throws when it does not end with 0 */
export function run(command, words, { input = '', ...options } = {}) {
  return new Promise((resolve, reject) => {
    const all = { encoding: 'latin1', maxBuffer: 1 << 28, timeout: 180_000, killSignal: 'SIGKILL', ...options };
    const child = execFile(command, words, all, (error, out, said) =>
      error
        ? reject(new Error(`${command} ended with ${error.signal ?? error.code}: ${said.trim() || out.trim()}`))
        : resolve(out),
    );
    child.stdin.on('error', () => {}).end(input);
  });
}

/** Tries until it does not throw. */
export async function eventually(attempt, ms = 30_000) {
  for (const end = performance.now() + ms; ; await sleep(200))
    try {
      return await attempt();
    } catch (error) {
      if (performance.now() > end) throw error;
    }
}

export class Node {
  #child;

  /** @param id 1 to 3 in a cluster, 0 alone */
  constructor(folder, id = 0) {
    const port = FIRST_PORT + 10 * id;
    Object.assign(this, { id, home: join(WORK, folder) });
    this.ports = {
      admin: port,
      kafka: port + 1,
      mqtt: port + 2,
      amqp: port + 3,
      rocketmq: port + 4,
      remoting: port + 5,
      cluster: port + 6,
    };
    mkdirSync(this.home, { recursive: true });
    copyFileSync(join(HERE, 'robust.yaml'), join(this.home, 'robust.yaml'));
  }

  async start(...flags) {
    const { admin, remoting, cluster, ...brokers } = this.ports;
    const sets = [
      ...[`admin.port=${admin}`, `brokers.rocketmq.remoting.port=${remoting}`],
      ...Object.entries(brokers).map(([name, port]) => `brokers.${name}.port=${port}`),
      ...(this.id === 0 ? [] : [`node.id=${this.id}`, `cluster.port=${cluster}`, `meta.port=${metaPort(this.id)}`]),
    ];
    const words = ['start', '-c', 'robust.yaml', '--json', ...sets.flatMap((set) => ['--set', set]), ...flags];
    const child = spawn(SERVER, words, {
      cwd: this.home,
      stdio: ['ignore', 'pipe', openSync(join(this.home, 'log'), 'a')],
    });
    this.#child = child;
    running.add(child);
    child.on('exit', () => running.delete(child));
    const failure = await Promise.race([
      once(createInterface({ input: child.stdout }), 'line').then(() => undefined),
      once(child, 'exit').then(([code]) => `ended with ${code}`),
      sleep(300_000, 'has not started in five minutes', { ref: false }),
    ]);
    if (failure !== undefined) throw new Error(`the node ${failure}: ${this.lastWords()}`);
    return this;
  }

  async kill() {
    if (!running.has(this.#child)) return;
    this.#child.kill('SIGKILL');
    await once(this.#child, 'exit');
  }

  lastWords() {
    return readFileSync(join(this.home, 'log'), 'utf8').trim().split('\n').slice(-3).join('\n');
  }

  /** JSON where it is that, else text. @throws with `status` from 400 on */
  async http(method, path, body, user = 'admin') {
    const answer = await fetch(`http://127.0.0.1:${this.ports.admin}${path}`, {
      method,
      signal: AbortSignal.timeout(40_000),
      headers: {
        authorization: `Basic ${btoa(`${user}:${PASSWORDS[user] ?? 'wrong'}`)}`,
        ...(body !== undefined && { 'content-type': 'application/json' }),
      },
      body: body === undefined ? undefined : JSON.stringify(body),
    });
    const text = await answer.text();
    if (!answer.ok)
      throw Object.assign(new Error(`${method} ${path}: ${answer.status} ${text}`), { status: answer.status });
    return /[/+]json/.test(answer.headers.get('content-type') ?? '') ? JSON.parse(text) : text;
  }

  cli(...words) {
    const env = {
      ROBUST_ADMIN_URL: `http://127.0.0.1:${this.ports.admin}`,
      ROBUST_USER: 'admin',
      ROBUST_PASSWORD: PASSWORDS.admin,
    };
    return run(SERVER, words, { cwd: this.home, env: { ...process.env, ...env } });
  }

  kcat(words, { user = 'admin', mechanism = 'SCRAM-SHA-512', input } = {}) {
    const login = [
      'security.protocol=SASL_PLAINTEXT',
      `sasl.mechanism=${mechanism}`,
      `sasl.username=${user}`,
      `sasl.password=${PASSWORDS[user]}`,
    ];
    const settings = [...login, 'fetch.wait.max.ms=50'].flatMap((each) => ['-X', each]);
    return run('kcat', ['-b', `127.0.0.1:${this.ports.kafka}`, '-q', '-m', '30', ...settings, ...words], { input });
  }

  /** A line a record, by partition and offset. */
  async records(topic, isolation = 'read_committed') {
    const format = '%p %o %T %K %k %S %s %h\x1e';
    const text = await this.kcat([
      '-C',
      '-e',
      '-o',
      'beginning',
      '-t',
      topic,
      '-X',
      `isolation.level=${isolation}`,
      '-X',
      'check.crcs=true',
      '-f',
      format,
    ]);
    return text
      .split('\x1e')
      .slice(0, -1)
      .sort((a, b) => Number.parseInt(a, 10) - Number.parseInt(b, 10));
  }

  /** @param program `pub` or `sub` */
  mosquitto(program, words, { user = 'admin', input } = {}) {
    return run(
      `mosquitto_${program}`,
      ['-h', '127.0.0.1', '-p', `${this.ports.mqtt}`, '-u', user, '-P', PASSWORDS[user], ...words],
      { input },
    );
  }

  mqtt(options) {
    const login = { username: 'admin', password: PASSWORDS.admin };
    return require('mqtt')
      .connect(`mqtt://127.0.0.1:${this.ports.mqtt}`, { ...login, reconnectPeriod: 0, ...options })
      .on('error', () => {});
  }

  kafka() {
    process.env.KAFKAJS_NO_PARTITIONER_WARNING = '1';
    const sasl = { mechanism: 'plain', username: 'admin', password: PASSWORDS.admin };
    return new (require('kafkajs').Kafka)({
      brokers: [`127.0.0.1:${this.ports.kafka}`],
      sasl,
      logLevel: 0,
      connectionTimeout: 20_000,
      retry: { retries: 12, maxRetryTime: 5000 },
    });
  }

  async amqp(virtualHost = '') {
    const connection = await require('amqplib').connect(
      `amqp://admin:${PASSWORDS.admin}@127.0.0.1:${this.ports.amqp}/${virtualHost}`,
    );
    const channel = await connection.on('error', () => {}).createConfirmChannel();
    return channel.on('error', () => {});
  }

  rocketmq() {
    const logger = { debug() {}, info() {}, warn() {}, error() {} };
    const sessionCredentials = { accessKey: `admin:${PASSWORDS.admin}`, accessSecret: 'any' };
    return {
      endpoints: `127.0.0.1:${this.ports.rocketmq}`,
      namespace: '',
      sslEnabled: false,
      requestTimeout: 30_000,
      sessionCredentials,
      logger,
    };
  }
}
