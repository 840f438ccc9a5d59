import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { once } from 'node:events';

const PROMPT = /\0(\d+)\n$/;

/** A shell that keeps its directory, variables and background jobs between commands. */
export class Terminal {
  readonly #shell: ChildProcessWithoutNullStreams;
  #output = '';

  /**
   * Opens a shell in a new network namespace, where every port is free and no other host can be reached.
   * @param beside shares the network of this terminal instead
   */
  static async open(cwd: string, beside?: Terminal): Promise<Terminal> {
    const command = beside
      ? ['nsenter', '--user', '--net', '--preserve-credentials', `--target=${beside.#shell.pid}`]
      : ['unshare', '--map-root-user', '--net'];
    const terminal = new Terminal(cwd, command);
    const { output, status } = await terminal.type('PATH=$PATH:/usr/sbin ip link set lo up');
    if (status !== 0) throw new Error(`cannot open a network namespace: ${output}`);
    return terminal;
  }

  private constructor(cwd: string, [command, ...args]: string[]) {
    // without npm's additions, because the guide must set the path itself
    const PATH = process.env.PATH?.replaceAll(/[^:]*node_modules[^:]*:/g, '');
    this.#shell = spawn(command, [...args, 'bash', '--norc'], { cwd, env: { PATH, HOME: cwd }, detached: true });
    const print = (text: string): void => {
      this.#output += text;
      this.#shell.emit('output');
    };
    for (const stream of [this.#shell.stdout, this.#shell.stderr]) stream.setEncoding('utf8').on('data', print);
    this.#shell.on('close', () => print('\x00255\n'));
    this.#shell.stdin.write("exec 2>&1; set -o pipefail; trap : INT; trap 'failure=$?' ERR\n");
  }

  /** Resolves when the commands end, or print `until`. The status is that of the last command that failed, or 0. */
  type(commands: string, until?: RegExp): Promise<{ output: string; status?: number }> {
    this.#output = '';
    this.#shell.stdin.write(`failure=0; {\n${commands}\n} </dev/null; printf '\\0%d\\n' $failure\n`);
    return this.#result(until);
  }

  /** Presses Ctrl-C, and waits for the running command to end. */
  interrupt(): Promise<{ output: string; status?: number }> {
    this.#signal('SIGINT');
    return this.#result();
  }

  async close(): Promise<void> {
    if (this.#shell.exitCode !== null) return;
    this.#signal('SIGKILL');
    await once(this.#shell, 'close');
  }

  async #result(until?: RegExp): Promise<{ output: string; status?: number }> {
    while (!PROMPT.test(this.#output) && !until?.test(this.#output)) await once(this.#shell, 'output');
    const [output, status] = this.#output.split(PROMPT);
    return status === undefined ? { output } : { output, status: Number(status) };
  }

  #signal(signal: NodeJS.Signals): void {
    process.kill(-Number(this.#shell.pid), signal);
  }
}
