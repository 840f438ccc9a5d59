/** A child process of a run. It runs the checks that its parent sends, one at a time, until the parent disconnects. */
import { type EngineDefinition, systemClock } from '@robustmq/core';
import { type Facts, FailedWithSeed } from '../check.ts';
import { runScorecard } from '../scorecard.ts';
import type { Settings } from '../settings.ts';
import { reportLeakedResources } from './leaked-resources.ts';
import { stageOf, type Task } from './stages.ts';
import { messageOf } from './verdict.ts';

/** The parent sends one `Begin`, followed by tasks. */
export type ToChild = Begin | Task;

export interface Begin {
  /** URL of the engine's module. */
  readonly url: string;
  readonly config: Settings;
  readonly seed: number;
}

export type FromChild = Outcome;

export interface Outcome {
  readonly result: 'passed' | 'failed' | 'not claimed';
  readonly facts: Facts;
  /** The error and its causes. */
  readonly seen: readonly SerializedFailure[];
  /** The seed that reproduces the failure. */
  readonly seed: number;
}

/** An error, serialized for sending between processes. */
export interface SerializedFailure {
  readonly message: string;
  readonly stack: string;
}

const EXIT_GRACE_MS = 2500;

let begun: Begin & { readonly definition: EngineDefinition };
let turn = Promise.resolve();
process.on('message', (message: ToChild) => {
  turn = turn.then(() => ('url' in message ? begin(message) : check(message)));
});
process.once('disconnect', () => {
  systemClock.timer(EXIT_GRACE_MS, () => {
    reportLeakedResources();
    process.exit();
  });
});

async function begin({ url, config, seed }: Begin): Promise<void> {
  // the parent has already validated the module's export
  const { default: definition } = (await import(url)) as { readonly default: EngineDefinition };
  begun = { definition, config, url, seed };
}

async function check({ kind, id }: Task): Promise<void> {
  const { definition, config, url, seed } = begun;
  const stage = stageOf(kind, { definition, config, url });
  const { passed, failed, facts } = await runScorecard(definition, stage, { seed, only: [id] });
  const [failure] = failed;
  const result = failure === undefined ? (passed.length > 0 ? 'passed' : 'not claimed') : 'failed';
  const again = failure?.error instanceof FailedWithSeed ? failure.error.seed : seed;
  const outcome: FromChild = { result, facts, seen: serializeErrors(failure?.error), seed: again };
  process.send?.(outcome);
}

function serializeErrors(error: unknown): SerializedFailure[] {
  const seen: SerializedFailure[] = [];
  for (let at = error; at instanceof Error; at = at.cause) seen.push({ message: messageOf(at), stack: at.stack ?? '' });
  return seen;
}
