import { type ChildProcess, execFile, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { BIN } from '../../support/server-process.ts';
import { inTime } from '../../support/wait.ts';

/**
 * Simulates hosts named NAME.example.com. Each is a network namespace with a directory, and a bridge connects them. The
 * caller must run in its own network, mount and PID namespaces, because nothing here is cleaned up, and /run and
 * /etc/hosts are replaced.
 */
export class Hosts {
  readonly #folder: string;
  readonly #servers = new Map<string, ChildProcess>();

  constructor(folder: string, names: readonly string[]) {
    this.#folder = folder;
    // `ip netns` keeps its names in /run
    execFileSync('mount', ['-t', 'tmpfs', 'tmpfs', '/run']);
    ip('link add switch up type bridge');
    let entries = '127.0.0.1 localhost\n';
    for (const [index, name] of names.entries()) {
      const address = `192.0.2.${index + 1}`;
      ip(`netns add ${name}`);
      ip(`link add to-${name} up master switch type veth peer name eth0 netns ${name}`);
      ip(`-n ${name} address add ${address}/24 dev eth0`);
      for (const device of ['lo', 'eth0']) ip(`-n ${name} link set ${device} up`);
      mkdirSync(this.path(name));
      entries += `${address} ${name}.example.com\n`;
    }
    writeFileSync(join(folder, 'hosts'), entries);
    execFileSync('mount', ['--bind', join(folder, 'hosts'), '/etc/hosts']);
  }

  path(host: string, file = ''): string {
    return join(this.#folder, host, file);
  }

  /** @returns standard output. @throws if one of the commands fails */
  async run(host: string, script: string): Promise<string> {
    const result = await inTime(script, promisify(execFile)('ip', shellOn(host, script), this.#options(host)));
    return result.stdout;
  }

  /** Runs a script that starts a node, and waits for the node's start-up message. */
  async start(host: string, script: string): Promise<void> {
    const child = spawn('ip', shellOn(host, `exec 2>>server.log\n${script}`), {
      ...this.#options(host),
      stdio: ['ignore', 'pipe', 'inherit'],
      detached: true,
    });
    this.#servers.set(host, child);
    const exited = once(child, 'exit').then(() => false);
    const hasStarted = await inTime(`${host} to start`, Promise.race([once(child.stdout, 'data'), exited]));
    if (hasStarted === false) throw new Error(`the node on ${host} did not start`);
  }

  /** The host drops off the network without closing its connections, and its node dies. */
  async powerOff(host: string): Promise<void> {
    const child = this.#servers.get(host);
    if (child?.pid === undefined) throw new Error(`no node runs on ${host}`);
    ip(`link set to-${host} down`);
    process.kill(-child.pid, 'SIGKILL');
    this.#servers.delete(host);
    await once(child, 'close');
  }

  powerOn(host: string): void {
    ip(`link set to-${host} up`);
  }

  #options(host: string): { readonly cwd: string; readonly env: NodeJS.ProcessEnv } {
    return { cwd: this.path(host), env: { HOME: this.path(host), PATH: `${dirname(BIN)}:${process.env.PATH}` } };
  }
}

function shellOn(host: string, script: string): string[] {
  return ['netns', 'exec', host, 'bash', '-e', '-o', 'pipefail', '-c', script];
}

function ip(command: string): void {
  execFileSync('ip', command.split(' '));
}
