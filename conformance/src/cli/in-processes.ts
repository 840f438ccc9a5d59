import { type ChildProcess, fork } from 'node:child_process';
import { on } from 'node:events';
import { systemClock } from '@robustmq/core';
import { settlesWithin } from '@robustmq/core/internal/runtime';
import { type Facts, FailedWithSeed } from '../check.ts';
import { checks } from '../promises.ts';
import type { Stage } from '../run-check.ts';
import { mergeFacts, type Scorecard } from '../scorecard.ts';
import type { Begin, Outcome, SerializedFailure, ToChild } from './child-messages.ts';
import { describeEarlyExit } from './exits.ts';
import { STAGES, type Task, tasksOf } from './stages.ts';
import { describeBlock, isLimit, Watchdog } from './watchdog.ts';

export interface ParallelRunOptions extends Begin {
  readonly only: readonly string[];
  readonly processes: number;
  onResult(kind: Stage['kind'], id: string, result: Outcome['result'], isInconclusive: boolean): void;
}

const CHILD = new URL(import.meta.url.endsWith('.ts') ? './checking-child.ts' : './checking-child.js', import.meta.url);
/** How long an idle child may take to exit. It is killed after that, so an engine's leaks cannot keep it alive. */
const EXIT_TIMEOUT_MS = 3000;

/**
 * Runs the checks in several processes, each taking the next check when it finishes one. A process runs one check at a
 * time, so measurements of descriptors, timers, memory and unhandled rejections are as valid as in a sequential run.
 * @throws if the engine cannot be loaded in a child, or ends a child process
 */
export async function runInProcesses(run: ParallelRunOptions): Promise<Scorecard[]> {
  const tasks = longestFirst(tasksOf(run.only));
  const todo = tasks.values();
  const done: FinishedTask[] = [];
  const count = Math.min(run.processes, tasks.length);
  const children = Array.from({ length: count }, () => new Child(run));
  try {
    await Promise.all(
      children.map(async (child) => {
        for (const task of todo) {
          const from = systemClock.monotonic();
          const outcome = await child.check(task);
          done.push({ ...task, outcome, seconds: (systemClock.monotonic() - from) / 1000 });
          run.onResult(task.kind, task.id, outcome.result, outcome.isInconclusive);
        }
        await child.end();
      }),
    );
  } finally {
    await Promise.all(children.map((child) => child.kill()));
  }
  return STAGES.map((stage) => cardOf(stage, done));
}

interface FinishedTask extends Task {
  readonly outcome: Outcome;
  readonly seconds: number;
}

/** Lists results in the order of the checks, regardless of which finished first. */
function cardOf(stage: Stage['kind'], all: readonly FinishedTask[]): Scorecard {
  const place = new Map(checks.map(({ id }, i) => [id, i]));
  const done = all.filter(({ kind }) => kind === stage).sort((a, b) => (place.get(a.id) ?? 0) - (place.get(b.id) ?? 0));
  const of = (result: Outcome['result']): FinishedTask[] => done.filter(({ outcome }) => outcome.result === result);
  return {
    stage,
    passed: of('passed').map(({ id }) => id),
    failed: of('failed').map(({ id, outcome }) => ({ id, error: failureOf(outcome) })),
    notClaimed: of('not claimed').map(({ id }) => id),
    notTested: done.flatMap(({ id, outcome: { notTested: reason } }) => (reason === undefined ? [] : [{ id, reason }])),
    facts: done.reduce((facts: Facts, { outcome }) => mergeFacts(facts, outcome.facts), {}),
    seconds: done.reduce((sum, { seconds }) => sum + seconds, 0),
  };
}

/** Starts long checks first, so that the run does not end up waiting for a single one. */
function longestFirst(tasks: readonly Task[]): Task[] {
  const timeouts = new Map(checks.map(({ id, timeoutMs = 0 }) => [id, timeoutMs]));
  return tasks.toSorted((a, b) => (timeouts.get(b.id) ?? 0) - (timeouts.get(a.id) ?? 0));
}

/** The engine ended a child process. The message is printed without a stack trace. */
export class EngineExitedProcessError extends Error {}

/** The engine blocked a child process, which was then killed. */
export class EngineBlockedError extends EngineExitedProcessError {}

/** Kills all running children. Once this settles, none of them writes any more. */
export async function stopProcesses(): Promise<void> {
  await Promise.all([...runningChildren].map((child) => child.kill()));
}

const runningChildren = new Set<Child>();

class Child {
  readonly #process: ChildProcess;
  readonly #ended: Promise<never>;
  #activity = 'it was loaded';

  constructor({ url, config, seed, timeoutMs }: ParallelRunOptions) {
    // standard output is reserved for the scorecard
    this.#process = fork(CHILD, [], { stdio: ['ignore', 2, 2, 'ipc'], serialization: 'advanced' });
    const watchdog = new Watchdog(this.#process);
    this.#ended = new Promise((_, reject) => {
      this.#process.once('error', reject);
      this.#process.once('exit', (code, signal) =>
        reject(
          watchdog.hasFired
            ? new EngineBlockedError(describeBlock(this.#activity))
            : new EngineExitedProcessError(describeEarlyExit(code, signal, this.#activity)),
        ),
      );
    });
    runningChildren.add(this);
    this.#ended.catch(() => runningChildren.delete(this));
    this.#send({ url, config, seed, timeoutMs });
  }

  async check(task: Task): Promise<Outcome> {
    this.#activity = `${task.id} ran`;
    this.#send(task);
    return await Promise.race([this.#nextOutcome(), this.#ended]);
  }

  async #nextOutcome(): Promise<Outcome> {
    for await (const [message] of on(this.#process, 'message')) if (!isLimit(message)) return message;
    return await this.#ended;
  }

  /**
   * Disconnects the child and waits for it to exit. Never throws: a child that stays alive reports why, and is killed
   * later.
   */
  async end(): Promise<void> {
    const gone = this.#ended.catch(() => {});
    this.#process.disconnect();
    await settlesWithin(systemClock, EXIT_TIMEOUT_MS, gone);
  }

  async kill(): Promise<void> {
    this.#process.kill('SIGKILL');
    await this.#ended.catch(() => {});
  }

  #send(message: ToChild): void {
    // a failed send shows up as a missing reply
    this.#process.send(message, () => {});
  }
}

/** Rebuilds the error that the child threw, except for the classes of its causes. */
function failureOf({ seen, seed, isInconclusive }: Outcome): FailedWithSeed {
  const [first, ...causes] = seen;
  const failure = new FailedWithSeed(first?.message ?? '', seed, causesOf(causes), isInconclusive);
  failure.stack = first?.stack ?? '';
  return failure;
}

function causesOf([first, ...more]: readonly SerializedFailure[]): ErrorOptions {
  if (first === undefined) return {};
  const cause = new Error(first.message, causesOf(more));
  cause.stack = first.stack;
  return { cause };
}
