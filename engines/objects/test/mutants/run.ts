// Runs the model against the object-store engine with one injected bug at a time: `npm test -- s3-mutants`.
//   --only TEXT   only mutants with TEXT in their name
//   --seeds N     maximum seeds per mutant; 5000 by default
// Each mutant is a modified copy of the engine's source, placed next to the original.
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { withBrokenCopy } from '../../../../test/support/broken-copy.ts';
import { runModel } from '../model/model.ts';
import type { OpenEngine } from '../model/process.ts';
import { OBJECT_MUTANTS, type ObjectMutant } from './mutants.ts';

const PACKAGE = join(import.meta.dirname, '../..');

const { values } = parseArgs({
  options: { only: { type: 'string', default: '' }, seeds: { type: 'string', default: '5000' } },
});
// a mutant may leave a rejection unhandled; only its effect on the data counts
process.on('unhandledRejection', () => {});
const keepAlive = setInterval(() => {}, 60_000);
const baselineFailure = await findFailingSeed({ name: 'the unmodified engine', incident: '', changes: [] }, 100);
if (baselineFailure !== undefined)
  throw new Error(`the unmodified engine fails the model: seed ${baselineFailure.seed}, ${baselineFailure.seen}`);
let caught = 0;
const selected = OBJECT_MUTANTS.filter(({ name }) => name.includes(values.only));
for (const mutant of selected) {
  const began = performance.now();
  const found = await findFailingSeed(mutant, Number(values.seeds));
  if (found !== undefined) caught++;
  const seconds = ((performance.now() - began) / 1000).toFixed(1).padStart(5);
  const verdict = found === undefined ? '!! MISSED' : `ok seed ${String(found.seed).padStart(3)}`;
  console.log(
    `${verdict.padEnd(12)} ${seconds} s  ${mutant.name} (${mutant.incident})${found === undefined ? '' : `\n    ${found.seen}`}`,
  );
}
clearInterval(keepAlive);
console.log(`caught ${caught}/${selected.length}`);
if (caught < selected.length || selected.length === 0) process.exitCode = 1;

async function findFailingSeed(
  mutant: ObjectMutant,
  seeds: number,
): Promise<{ readonly seed: number; readonly seen: string } | undefined> {
  return withBrokenCopy(PACKAGE, mutant, 'open.ts', async ({ openObjects }: { readonly openObjects: OpenEngine }) => {
    for (let at = mutant.seed === undefined ? 1 : 0; at <= seeds; at++) {
      const seed = at === 0 && mutant.seed !== undefined ? mutant.seed : at;
      try {
        await runModel(seed, openObjects, mutant.kind);
      } catch (error) {
        return { seed, seen: error instanceof Error ? error.message.slice(0, 200) : String(error) };
      }
    }
    return undefined;
  });
}
