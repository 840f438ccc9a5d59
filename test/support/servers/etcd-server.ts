import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { freePort } from '../free-port.ts';
import { stopProcess } from '../stop-process.ts';

const READY_MS = 30_000;

/** A real single-member etcd dedicated to one test. */
export interface EtcdServer {
  /** For example `http://127.0.0.1:2379`. With certificates there is also an https endpoint. */
  readonly endpoint: string;
  readonly tlsEndpoint: string;
  /** Sends an operator request to etcd's JSON API, such as `kv/compaction` or `auth/enable`. */
  ask(path: string, request?: object): Promise<Readonly<Record<string, unknown>>>;
  /** Sends SIGKILL and waits for the exit. The data is kept. */
  kill(): Promise<void>;
  /** Starts it again with the same port and data. */
  start(): Promise<void>;
  /** SIGSTOP and SIGCONT. While paused, connections stay open but get no response. */
  pause(): Promise<void>;
  resume(): void;
  /** Stops it and deletes its data. */
  stop(): Promise<void>;
}

export interface EtcdOptions {
  /** PEM files. If `clientAuthority` is set, clients need a certificate signed by it. */
  readonly tls?: { readonly certificate: string; readonly key: string; readonly clientAuthority?: string };
}

export async function startEtcd({ tls }: EtcdOptions = {}): Promise<EtcdServer> {
  const dir = await mkdtemp(join(tmpdir(), 'robust-etcd-'));
  const endpoint = `http://127.0.0.1:${await freePort()}`;
  const tlsEndpoint = `https://localhost:${await freePort()}`;
  const peer = `http://127.0.0.1:${await freePort()}`;
  const clients = tls === undefined ? endpoint : `${endpoint},${tlsEndpoint.replace('localhost', '127.0.0.1')}`;
  const args = [
    ...['--name', 'one', '--data-dir', join(dir, 'data'), '--logger', 'zap', '--log-level', 'error'],
    ...['--listen-client-urls', clients, '--advertise-client-urls', endpoint],
    ...['--listen-peer-urls', peer, '--initial-advertise-peer-urls', peer, '--initial-cluster', `one=${peer}`],
    ...(tls === undefined ? [] : ['--cert-file', tls.certificate, '--key-file', tls.key]),
    ...(tls?.clientAuthority === undefined ? [] : ['--client-cert-auth', '--trusted-ca-file', tls.clientAuthority]),
  ];
  let running: ChildProcess | undefined;

  async function start(): Promise<void> {
    const child = spawn('etcd', args, { stdio: ['ignore', 'ignore', 'pipe'] });
    let stderrTail = '';
    child.stderr.on('data', (chunk) => (stderrTail = (stderrTail + chunk).slice(-4000)));
    const failed = new Promise<never>((_, reject) => {
      child.on('error', reject);
      child.on('exit', (code) => reject(new Error(`etcd ended with ${code}: ${stderrTail}`)));
    });
    failed.catch(() => {});
    running = child;
    for (const until = performance.now() + READY_MS; ; await Promise.race([sleep(50), failed])) {
      const answer = await fetch(`${endpoint}/health`).catch(() => undefined);
      if (answer?.ok === true) return;
      if (performance.now() > until) throw new Error(`etcd was not ready after ${READY_MS} ms: ${stderrTail}`);
    }
  }

  async function kill(): Promise<void> {
    const child = running;
    running = undefined;
    if (child === undefined || child.exitCode !== null || child.signalCode !== null) return;
    child.kill('SIGKILL');
    await once(child, 'exit');
  }

  await start();
  return {
    endpoint,
    tlsEndpoint,
    start,
    kill,
    async ask(path, request = {}) {
      const answer = await fetch(`${endpoint}/v3/${path}`, { method: 'POST', body: JSON.stringify(request) });
      const text = await answer.text();
      if (!answer.ok) throw new Error(`etcd answered ${answer.status} to ${path}: ${text}`);
      return JSON.parse(text) as Readonly<Record<string, unknown>>;
    },
    pause: () => stopProcess(running?.pid ?? 0),
    resume: () => void running?.kill('SIGCONT'),
    async stop() {
      await kill();
      await rm(dir, { recursive: true });
    },
  };
}
