import { execFile } from 'node:child_process';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { onTestFinished } from 'vitest';
import { BIN } from '../../support/server-process.ts';

/** An empty folder in which a test runs the manual's commands, with `robust-server` on the PATH. */
export class Terminal {
  readonly folder: string;
  readonly env: Record<string, string>;

  private constructor(folder: string) {
    this.folder = folder;
    this.env = { PATH: `${join(folder, 'bin')}:${dirname(BIN)}:${process.env.PATH}`, HOME: folder };
  }

  /** The folder is removed when the test ends. */
  static async open(): Promise<Terminal> {
    const folder = await mkdtemp(join(tmpdir(), 'robust-migrating-'));
    onTestFinished(() => rm(folder, { recursive: true, force: true, maxRetries: 3 }));
    await mkdir(join(folder, 'bin'));
    return new Terminal(folder);
  }

  /** Makes `name` a command that runs `commandLine` with its arguments. */
  async install(name: string, commandLine: string): Promise<void> {
    await writeFile(join(this.folder, 'bin', name), `#!/bin/sh\nexec ${commandLine} "$@"\n`, { mode: 0o755 });
  }

  /** @returns standard output; @throws if a command fails */
  async run(script: string): Promise<string> {
    const options = { cwd: this.folder, env: this.env, timeout: 120_000 };
    return (await promisify(execFile)('bash', ['-euo', 'pipefail', '-c', script], options)).stdout;
  }

  /** The command line for a `Daemon` that runs one long-lived command here. */
  daemon(command: string): string[] {
    const variables = Object.entries(this.env).map(([name, value]) => `${name}=${value}`);
    return ['env', '-C', this.folder, ...variables, 'bash', '-c', `exec ${command}`];
  }
}
