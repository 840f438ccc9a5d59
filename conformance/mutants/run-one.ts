// Runs one mutant in its own process, which the mutant may leave in any state: `node run-one.ts <file> <scope> <seed>`.
// Prints the verdict as JSON. Names such as `sound/memory` select a correct engine.

import type { Scorecard } from '@robustmq/conformance';
import { STAGES, stageOf } from '../src/cli/stages.ts';
import { checks } from '../src/promises.ts';
import { runScorecard } from '../src/scorecard.ts';
import { allMutants } from './all.ts';
import { runMutant, type Scope, type Verdict } from './run.ts';
import { loadCorrectEngine } from './sound.ts';

// one mutant leaves rejections unhandled; its check must detect that, so the process must not exit
process.on('unhandledRejection', () => {});

const [file = '', scope = 'quick', seed = '1'] = process.argv.slice(2);
const mutant = (await allMutants()).find((each) => each.file === file);
const verdict =
  // the calling tool passes a valid scope
  mutant === undefined
    ? await correctEngineVerdict(file, Number(seed))
    : await runMutant(mutant, scope as Scope, Number(seed));
process.stdout.write(JSON.stringify(verdict), () => process.exit());

async function correctEngineVerdict(name: string, seed: number): Promise<Verdict> {
  const subject = await loadCorrectEngine(name);
  const only = checks.filter((check) => scope !== 'quick' || !check.isLong).map(({ id }) => id);
  const cards: Scorecard[] = [];
  for (const kind of STAGES) cards.push(await runScorecard(subject.definition, stageOf(kind, subject), { seed, only }));
  const failed = cards.flatMap((card) => card.failed);
  return {
    file: name,
    caught: false,
    message: failed.map(({ error }) => error.message).join('\n'),
    surprises: failed.map(({ id }) => id),
    missed: [],
    found: [],
    passed: cards.reduce((sum, { passed }) => sum + passed.length, 0),
    seconds: cards.reduce((sum, { seconds }) => sum + seconds, 0),
  };
}
