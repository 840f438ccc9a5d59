import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';

export interface ProcessResult {
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

export const BIN: string = fileURLToPath(new URL('../../bin/robust-conformance.js', import.meta.url));

/** Runs the current Node binary with `args` until it exits. */
export async function runNode(
  args: readonly string[],
  options: {
    readonly cwd?: string;
    readonly env?: Readonly<Record<string, string>>;
    onStart?(kill: () => void): void;
  } = {},
): Promise<ProcessResult> {
  const { NODE_TEST_CONTEXT: _, VITEST: __, ...env } = process.env;
  const child = spawn(process.execPath, ['--disable-warning=ExperimentalWarning', ...args], {
    cwd: options.cwd,
    // run few model commands, because only the command line is under test
    env: { ...env, ROBUST_CONFORMANCE_EFFORT: '0.05', ...options.env },
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  const [stdout, stderr, [code]] = await Promise.all([
    text(child.stdout),
    text(child.stderr),
    once(child, 'exit'),
    new Promise<void>((resolve) => {
      if (options.onStart === undefined) return resolve();
      child.stderr.once('data', () => {
        options.onStart?.(() => child.kill('SIGINT'));
        resolve();
      });
    }),
  ]);
  return { code: code as number | null, stdout, stderr }; // the type of the `exit` event's first argument
}
