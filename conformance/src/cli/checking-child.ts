/**
 * A child process of a conformance run. It runs the checks that its parent sends, one at a time, until the parent
 * disconnects.
 */
import { type EngineDefinition, systemClock } from '@robustmq/core';
import { FailedWithSeed, isInconclusive } from '../check.ts';
import { runScorecard } from '../scorecard.ts';
import type { Begin, Outcome, SerializedFailure, ToChild } from './child-messages.ts';
import { reportLeakedResources } from './leaked-resources.ts';
import { stageOf, type Task } from './stages.ts';
import { messageOf } from './verdict.ts';
import { announceLimits, loadInTime } from './watchdog.ts';

const EXIT_GRACE_MS = 2500;

let runContext: Begin & { readonly definition: EngineDefinition };
let queue = announceLimits();
process.on('message', (message: ToChild) => {
  queue = queue.then(() => ('url' in message ? begin(message) : check(message)));
});
process.once('disconnect', () => {
  systemClock.timer(EXIT_GRACE_MS, () => {
    reportLeakedResources();
    process.exit();
  });
});

async function begin(run: Begin): Promise<void> {
  // the parent has already validated the module's export
  const { default: definition } = await loadInTime<{ default: EngineDefinition }>(() => import(run.url), run.timeoutMs);
  runContext = { ...run, definition };
}

async function check({ kind, id }: Task): Promise<void> {
  const { definition, config, url, seed, timeoutMs } = runContext;
  const stage = stageOf(kind, { definition, config, url });
  const options = { seed, ...(timeoutMs !== undefined && { timeoutMs }), only: [id] };
  const { passed, failed, facts, notTested } = await runScorecard(definition, stage, options);
  const [failure] = failed;
  const result = failure === undefined ? (passed.length > 0 ? 'passed' : 'not claimed') : 'failed';
  const reproducingSeed = failure?.error instanceof FailedWithSeed ? failure.error.seed : seed;
  const outcome: Outcome = {
    result,
    isInconclusive: isInconclusive(failure?.error),
    notTested: notTested?.[0]?.reason,
    facts,
    seen: serializeErrors(failure?.error),
    seed: reproducingSeed,
  };
  process.send?.(outcome);
}

function serializeErrors(error: unknown): SerializedFailure[] {
  const seen: SerializedFailure[] = [];
  for (let at = error; at instanceof Error; at = at.cause) seen.push({ message: messageOf(at), stack: at.stack ?? '' });
  return seen;
}
