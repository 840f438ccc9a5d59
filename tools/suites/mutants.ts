// `npm test -- mutants` runs the conformance suite on engines and wrappers with one injected bug, each in its own
// process.
//   --only NAME   run mutants with NAME in their name or file
//   --quick       skip slow checks, except the one intended to catch the mutant
//   --meant       run only the check intended to catch each mutant
//   --some N      run only N mutants, chosen by --seed (which is printed)
//   --sample N    run only the intended check, except on N mutants chosen by --seed
//   --search      also run the randomized search checks
//   --seeds N     then run the correct engines with N seeds; none may fail
//   --jobs N      concurrent processes; 2 by default
//   --docs        write conformance/mutants/README.md instead
import { execFile } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { allMutants, type FoundMutant } from '../../conformance/mutants/all.ts';
import { describeMutants } from '../../conformance/mutants/describe.ts';
import type { Scope, Verdict } from '../../conformance/mutants/run.ts';
import { CORRECT_ENGINES } from '../../conformance/mutants/sound.ts';
import { seed as defaultSeed } from '../../test/support/seeds.ts';

const TIMEOUT_MS = 600_000;

const { values } = parseArgs({
  options: {
    only: { type: 'string', default: '' },
    quick: { type: 'boolean', default: false },
    meant: { type: 'boolean', default: false },
    some: { type: 'string' },
    sample: { type: 'string' },
    seed: { type: 'string', default: String(defaultSeed) },
    search: { type: 'boolean', default: false },
    seeds: { type: 'string', default: '0' },
    jobs: { type: 'string', default: '2' },
    docs: { type: 'boolean', default: false },
  },
});
const mutants = await allMutants();
if (values.docs)
  await writeFile(new URL('../../conformance/mutants/README.md', import.meta.url), describeMutants(mutants));
else process.exitCode = (await runAll()) ? 0 : 1;

async function runAll(): Promise<boolean> {
  const named = mutants.filter(({ name, file }) => `${file} ${name}`.includes(values.only));
  if (named.length === 0) throw new Error(`no mutant is called ${values.only}`);
  const random = new SeededRandom(Number(values.seed));
  if (values.some !== undefined || values.sample !== undefined) console.log(`seed ${values.seed}`);
  const selected = values.some === undefined ? named : shuffled(named, random).slice(0, Number(values.some));
  const scope = values.meant ? 'meant' : values.quick ? 'quick' : values.search ? 'search' : 'whole';
  const sampled = new Set(
    values.sample === undefined ? selected : shuffled(selected, random).slice(0, Number(values.sample)),
  );
  let [caught, asDeclared] = [0, 0];
  await forEachConcurrently(selected, async (mutant) => {
    const verdict = await runInSubprocess(mutant.file, sampled.has(mutant) ? scope : 'meant', 1);
    if (verdict.caught) caught++;
    if (isAsDeclared(verdict)) asDeclared++;
    console.log(row(mutant, verdict));
  });
  console.log(`caught ${caught}/${selected.length}`);
  if (asDeclared < selected.length) console.log(`${selected.length - asDeclared} not as declared`);
  const alarms = await falseAlarms(Number(values.seeds), scope);
  return caught === selected.length && asDeclared === selected.length && alarms === 0;
}

function shuffled(given: readonly FoundMutant[], random: SeededRandom): FoundMutant[] {
  const order = given.map((mutant) => ({ mutant, at: random.next() })).toSorted((a, b) => a.at - b.at);
  return order.map(({ mutant }) => mutant);
}

function isAsDeclared({ caught, surprises, missed }: Verdict): boolean {
  return caught && surprises.length === 0 && missed.length === 0;
}

function row({ name, incident, caughtBy }: FoundMutant, verdict: Verdict): string {
  const { caught, surprises, missed, found, passed, seconds, message } = verdict;
  const parts = [
    isAsDeclared(verdict) ? 'ok' : '!!',
    `${caughtBy} ${caught ? 'caught' : 'MISSED'}`,
    `passed ${String(passed).padStart(3)}`,
    `${seconds.toFixed(1).padStart(5)} s`,
    name,
    `(${incident})`,
    ...(surprises.length > 0 ? [`UNEXPECTED ${surprises.join(' ')}`] : []),
    ...(missed.length > 0 ? [`NOT FAILED ${missed.join(' ')}`] : []),
    ...(found.length > 0 ? [`also found by ${found.join(' ')}`] : []),
    ...(caught || message === '' ? [] : [message]),
  ];
  return parts.join('  ');
}

async function falseAlarms(seeds: number, scope: Scope): Promise<number> {
  if (seeds === 0) return 0;
  let alarms = 0;
  const sound = Object.keys(CORRECT_ENGINES);
  const runs = Array.from({ length: seeds }, (_, i) => sound.map((name) => ({ name, seed: i + 1 }))).flat();
  await forEachConcurrently(runs, async ({ name, seed }) => {
    const { surprises, message, passed, seconds } = await runInSubprocess(name, scope, seed);
    alarms += surprises.length;
    const found = surprises.length === 0 ? 'no alarm' : `FALSE ALARM ${surprises.join(' ')}\n${message}`;
    console.log(`${name}  seed ${seed}  passed ${passed}  ${seconds.toFixed(1)} s  ${found}`);
  });
  console.log(`false alarms ${alarms} in ${runs.length} runs of ${sound.length} sound engines with ${seeds} seeds`);
  return alarms;
}

async function forEachConcurrently<T>(all: readonly T[], run: (one: T) => Promise<void>): Promise<void> {
  const left = [...all];
  const worker = async (): Promise<void> => {
    for (let one = left.shift(); one !== undefined; one = left.shift()) await run(one);
  };
  await Promise.all(Array.from({ length: Number(values.jobs) }, worker));
}

/** Runs a mutant in its own process, because it may hang, crash or leak resources. */
function runInSubprocess(file: string, scope: Scope, seed: number): Promise<Verdict> {
  const program = fileURLToPath(new URL('../../conformance/mutants/run-one.ts', import.meta.url));
  return new Promise((resolve) => {
    const options = { timeout: TIMEOUT_MS, killSignal: 'SIGKILL', maxBuffer: 2 ** 26 } as const;
    execFile(process.execPath, [program, file, scope, String(seed)], options, (error, stdout, stderr) => {
      const nothing = { file, caught: false, surprises: ['its process'], missed: [], found: [], passed: 0, seconds: 0 };
      if (error !== null || stdout === '')
        resolve({ ...nothing, message: `${error?.message} ${stderr}`.slice(0, 2000) });
      else resolve(JSON.parse(stdout) as Verdict); // the format that run-one prints
    });
  });
}
