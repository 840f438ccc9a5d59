import { type ChildProcess, execFile, execFileSync, spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { openSync, readFileSync, writeFileSync } from 'node:fs';
import { request } from 'node:https';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { until } from '../../support/wait.ts';

/** Where tools/install/kubernetes.sh installs the programs. */
const PROGRAMS = join(process.env.ROBUST_CACHE ?? join(homedir(), '.cache/robustmq'), 'kubernetes/bin');
const SERVER = 'https://127.0.0.1:6443';
const CONTROLLERS =
  'statefulset,deployment,replicaset,serviceaccount,disruption,endpointslice,garbagecollector,pvc-protection';

/**
 * A real etcd, API server and controller manager on loopback. The caller must run in its own network and PID
 * namespaces, because the ports are fixed and a failed test does not stop the servers.
 */
export class ControlPlane {
  readonly #folder: string;
  readonly #token = randomUUID();
  readonly #servers: ChildProcess[] = [];

  constructor(folder: string) {
    this.#folder = folder;
  }

  async start(): Promise<void> {
    const config = {
      apiVersion: 'v1',
      kind: 'Config',
      clusters: [{ name: 'test', cluster: { server: SERVER, 'certificate-authority': this.#authorityFile } }],
      users: [{ name: 'test', user: { token: this.#token } }],
      contexts: [{ name: 'test', context: { cluster: 'test', user: 'test' } }],
      'current-context': 'test',
    };
    writeFileSync(join(this.#folder, 'kubeconfig'), JSON.stringify(config), { mode: 0o600 });
    writeFileSync(join(this.#folder, 'tokens.csv'), `${this.#token},admin,admin,system:masters\n`);
    execFileSync('openssl', ['genrsa', '-out', join(this.#folder, 'accounts.key'), '2048'], { stdio: 'ignore' });
    this.#serve('etcd', ['--data-dir=etcd', '--unsafe-no-fsync']);
    this.#serve('kube-apiserver', [
      '--etcd-servers=http://127.0.0.1:2379',
      '--bind-address=127.0.0.1',
      '--advertise-address=127.0.0.1',
      '--cert-dir=certs',
      '--endpoint-reconciler-type=none',
      '--token-auth-file=tokens.csv',
      '--service-account-issuer=test',
      '--service-account-key-file=accounts.key',
      '--service-account-signing-key-file=accounts.key',
    ]);
    await until('the API server', async () => Boolean(await this.api('GET', '/api/v1/namespaces/default')));
    this.#serve('kube-controller-manager', [
      '--kubeconfig=kubeconfig',
      '--secure-port=0',
      '--leader-elect=false',
      `--controllers=${CONTROLLERS}`,
    ]);
  }

  async stop(): Promise<void> {
    for (const server of this.#servers) server.kill('SIGKILL');
    await Promise.all(this.#servers.map((server) => once(server, 'exit')));
  }

  /** @returns standard output. @throws with standard error in the message */
  async run(program: 'helm' | 'kubectl', args: readonly string[], input = ''): Promise<string> {
    const env = { HOME: this.#folder, KUBECONFIG: join(this.#folder, 'kubeconfig') };
    const running = promisify(execFile)(join(PROGRAMS, program), args, { env });
    running.child.stdin?.on('error', () => {}).end(input);
    return (await running).stdout;
  }

  /** @throws with the status code at the start of the message */
  async api(method: string, path: string, body?: object) {
    const headers = {
      authorization: `Bearer ${this.#token}`,
      'content-type': method === 'PATCH' ? 'application/merge-patch+json' : 'application/json',
    };
    const sent = request(SERVER + path, { method, headers, ca: readFileSync(this.#authorityFile) });
    const [response] = await once(sent.end(body && JSON.stringify(body)), 'response');
    const answer = await text(response);
    if (response.statusCode >= 300) throw new Error(`${response.statusCode} for ${method} ${path}: ${answer}`);
    return JSON.parse(answer);
  }

  /** The decoded entries of a Secret. */
  async secret(namespace: string, name: string): Promise<Record<string, string>> {
    const { data } = await this.api('GET', `/api/v1/namespaces/${namespace}/secrets/${name}`);
    return Object.fromEntries(Object.keys(data).map((key) => [key, Buffer.from(data[key], 'base64').toString()]));
  }

  get #authorityFile(): string {
    return join(this.#folder, 'certs/apiserver.crt');
  }

  #serve(program: string, args: readonly string[]): void {
    const log = openSync(join(this.#folder, `${program}.log`), 'a');
    this.#servers.push(
      spawn(join(PROGRAMS, program), args, { cwd: this.#folder, env: {}, stdio: ['ignore', log, log] }),
    );
  }
}
