/** What `robust-conformance` runs. This process never loads the engine, so it can report a native crash. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describeEarlyExit, EXIT_CODES, EXIT_ERROR, EXIT_INTERRUPTED, STOP_SIGNALS } from './exits.ts';
import { RunRecord } from './run-record.ts';
import { describeBlock, Watchdog } from './watchdog.ts';

const CHILD = new URL(import.meta.url.endsWith('.ts') ? './command-child.ts' : './command-child.js', import.meta.url);

/** Runs the command with the given arguments, and sets the exit code. */
export async function main(words: readonly string[]): Promise<void> {
  // the checks create all their files in here, so they are removed even if a check is interrupted
  const scratch = scratchFolder();
  if (scratch === undefined) return;
  process.env.TMPDIR = scratch;
  // many short-lived child processes load the same modules
  process.env.NODE_COMPILE_CACHE ??= join(scratch, 'compile-cache');
  // with --inspect, the child needs the port
  if (process.features.inspector) (await import('node:inspector')).close();
  try {
    process.exitCode = await supervise(words, scratch);
  } finally {
    rmSync(scratch, { recursive: true, force: true, maxRetries: 3 });
  }
}

function scratchFolder(): string | undefined {
  try {
    return mkdtempSync(join(tmpdir(), 'robust-conformance-'));
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error);
    process.stderr.write(`robust-conformance: cannot write to ${tmpdir()}: ${reason}. Choose a folder with TMPDIR\n`);
    process.exitCode = EXIT_ERROR;
    return undefined;
  }
}

async function supervise(words: readonly string[], scratch: string): Promise<number> {
  const child = fork(CHILD, [scratch, ...words]);
  const watchdog = new Watchdog(child);
  // a second signal also ends an engine that blocks the event loop
  for (const signal of STOP_SIGNALS) process.on(signal, () => child.kill(child.killed ? 'SIGKILL' : signal));
  const [code, signal] = await once(child, 'exit');
  const record = new RunRecord(scratch);
  if (watchdog.hasFired) {
    process.stderr.write(`\nrobust-conformance: ${describeBlock(record.activity)}\n${record.describe()}\n`);
    return EXIT_CODES['could not tell'];
  }
  if (child.killed) {
    process.stderr.write('\nstopped\n');
    return EXIT_INTERRUPTED;
  }
  if (record.isComplete && code !== null) return code;
  const text = record.isComplete
    ? `the process ended with ${signal} after the run`
    : `${describeEarlyExit(code, signal, record.activity)}\n${record.describe()}`;
  process.stderr.write(`\nrobust-conformance: ${text}\n`);
  return EXIT_ERROR;
}
