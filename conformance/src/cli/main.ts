/** The command line: what `npx --no-install robust-conformance` runs. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describeError, RobustError } from '@robustmq/core';
import { storeChecksOf } from '../promises.ts';
import { parseArguments, USAGE, UsageError } from './arguments.ts';
import { formatCard } from './card.ts';
import { EngineExitedProcessError, stopProcesses } from './in-processes.ts';
import { reportLeakedResources } from './leaked-resources.ts';
import { formatMarkdown } from './markdown.ts';
import { Progress } from './progress.ts';
import { type Proof, prove, suiteVersion } from './prove.ts';
import { loadSubject } from './subject.ts';
import type { Terminal } from './terminal.ts';
import { judge, nothingRan, type Verdict } from './verdict.ts';

const EXIT_CHECK_FAILED = 1;
const EXIT_ERROR = 2;
const EXIT_INTERRUPTED = 130;

/** Runs the command with the given arguments, then ends the process. */
export async function main(words: readonly string[]): Promise<void> {
  // the checks create all their files in here, so they are removed even if a check is interrupted
  const scratch = scratchFolder();
  if (scratch === undefined) return;
  process.env.TMPDIR = scratch;
  // many short-lived child processes load the same modules
  process.env.NODE_COMPILE_CACHE ??= join(scratch, 'compile-cache');
  const clean = (): void => rmSync(scratch, { recursive: true, force: true, maxRetries: 3 });
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const)
    process.once(signal, () => {
      process.off('exit', onEarlyExit);
      process.stderr.write('\nstopped\n');
      void stopProcesses().finally(() => {
        clean();
        process.exit(EXIT_INTERRUPTED);
      });
    });
  // an engine that ends the process must not look like one that passed
  const onEarlyExit = (): void => {
    clean();
    process.stderr.write(EARLY_EXIT_MESSAGE);
    process.exitCode = EXIT_ERROR;
  };
  process.once('exit', onEarlyExit);
  // standard output is reserved for the scorecard; an engine's output would break programs that parse it
  const card = process.stdout.write.bind(process.stdout);
  process.stdout.write = process.stderr.write.bind(process.stderr);
  const stdout = { write: (text: string) => card(text) };
  // an engine may be waiting only on its own timers, which do not keep the process alive
  const keepAlive = setInterval(() => {}, 60_000);
  process.exitCode = await command(words, { cwd: process.cwd(), stdout, stderr: process.stderr });
  clearInterval(keepAlive);
  process.off('exit', onEarlyExit);
  clean();
  exitIfLeaked();
}

const EARLY_EXIT_MESSAGE =
  'robust-conformance: the process exited before the scorecard was ready: the engine called process.exit, or caused an ' +
  'uncaught exception (in a timer, for example) or an unhandled rejection. Nothing is proven.\n';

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

/** @returns the exit code */
export async function command(words: readonly string[], terminal: Terminal): Promise<number> {
  try {
    return await run(words, terminal);
  } catch (error) {
    const text = error instanceof UsageError ? `${error.message}\n\n${USAGE}` : `${textOf(error)}\n`;
    terminal.stderr.write(`robust-conformance: ${text}`);
    return EXIT_ERROR;
  }
}

async function run(words: readonly string[], { cwd, stdout, stderr }: Terminal): Promise<number> {
  const given = parseArguments(words);
  if (given === 'help' || given === 'version') {
    stdout.write(given === 'help' ? USAGE : `${suiteVersion()}\n`);
    return 0;
  }
  const subject = await loadSubject(given.module, { cwd, ...given });
  const only = given.store ? storeChecksOf(subject.definition).map(({ id }) => id) : given.only;
  if (only?.length === 0)
    throw new UsageError('--store needs an engine made by defineKeyValueEngine or defineObjectEngine');
  const progress = new Progress(stderr);
  const proof = await prove(subject, {
    only,
    seed: given.seed,
    quick: given.quick,
    processes: given.jobs,
    // a local disk is not a useful baseline for a service
    rates: only === undefined && given.service === undefined,
    onStep: (step) => progress.show(step),
  });
  progress.clear();
  const verdict = judge(proof);
  const write = { text: formatCard, json: formatJson, markdown: formatMarkdown }[given.output];
  stdout.write(write(proof, verdict));
  if (given.output !== 'text' && verdict.failures.length > 0) stderr.write(formatCard(proof, verdict));
  if (nothingRan(verdict)) return EXIT_ERROR;
  // a failed SHOULD alone does not fail a build
  return verdict.failures.some(({ level }) => level === 'MUST') ? EXIT_CHECK_FAILED : 0;
}

/** Formats the scorecard as JSON. */
function formatJson(proof: Proof, verdict: Verdict): string {
  const { subject, cards, ...rest } = proof;
  const { name, version, capabilities } = subject.definition;
  const card = {
    engine: { name, version, source: subject.source, capabilities },
    ...rest,
    stages: cards.map(({ stage, passed, seconds }) => ({ stage, passed: passed.length, seconds })),
    ...verdict,
    facts: proof.facts,
  };
  return `${JSON.stringify(card, null, 2)}\n`;
}

/**
 * The process exits by itself unless the engine has leaked something. In that case this reports the leak and exits, so
 * that CI does not hang.
 */
function exitIfLeaked(): void {
  setTimeout(() => {
    reportLeakedResources();
    process.exit();
  }, 3000).unref();
}

function textOf(error: unknown): string {
  if (error instanceof RobustError) return describeError(error);
  if (error instanceof EngineExitedProcessError) return error.message;
  return error instanceof Error ? (error.stack ?? error.message) : String(error);
}
