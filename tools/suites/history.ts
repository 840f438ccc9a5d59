/** What `npm run test:all` remembers between runs: its seed, and the last outcome of each step. */
import { execFileSync } from 'node:child_process';
import { hash, randomInt } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { missingReferences } from '../../test/support/reference-files.ts';
import { inputsAmong, ROOT } from './inputs.ts';
import { SUITES } from './parts.ts';
import { nameOf, type Step } from './plans.ts';

export interface LastRun {
  /** A step is `stopped` if the run's time ended first. */
  readonly outcome: 'passed' | 'failed' | 'stopped';
  readonly hash: string;
  readonly seed: string;
  readonly passed: number;
  readonly seconds: number;
}

const FOLDER = join(ROOT, '.cache/test-all');
/** The variables that change what a suite tests, such as KAFKA=apache. */
const SETTINGS = /^(ROBUST(?!MQ_SEED$|_INSTALL$|_CACHE$).*|KAFKA|MQTT|AMQP|ROCKETMQ|SEEDS?|NODE_OPTIONS)$/;

export function lastRunOf(step: Step): LastRun | undefined {
  return read<LastRun>(nameOf(step));
}

export function saveRun(step: Step, run: LastRun): void {
  write(nameOf(step), run);
}

/**
 * The steps without a valid pass, each with the reason.
 * @param seed if given, a pass with another seed does not count
 */
export function owedAmong(steps: readonly Step[], seed?: string): ReadonlyMap<Step, string> {
  const hashOf = readInputs();
  const owed = new Map<Step, string>();
  for (const step of steps) {
    const last = lastRunOf(step);
    if (last?.outcome !== 'passed') owed.set(step, last?.outcome ?? 'never run');
    else if (last.hash !== hashOf(step)) owed.set(step, 'inputs changed');
    else if (seed !== undefined && last.seed !== seed) owed.set(step, 'passed with another seed');
  }
  return owed;
}

/** Reads the working tree, uncommitted files included, and returns a function that hashes a step's inputs. */
export function readInputs(): (step: Step) => string {
  const listing = execFileSync('git', ['ls-files', '-coz', '--exclude-standard'], { cwd: ROOT, maxBuffer: 2 ** 28 });
  const contents = new Map<string, string>();
  for (const path of String(listing).split('\0').sort()) {
    const stat = statSync(join(ROOT, path), { throwIfNoEntry: false });
    if (stat?.isFile())
      contents.set(path, `${path} ${stat.mode & 0o100} ${hash('sha1', readFileSync(join(ROOT, path)))}`);
  }
  const settings = Object.entries(process.env).filter(([name]) => SETTINGS.test(name));
  const machine = [process.version, settings.sort()];
  return (step) => {
    const files = inputsAmong([...contents.keys()], step).map((path) => contents.get(path));
    const { run, needs } = SUITES[step.suite];
    const definition = [run, step.needs ?? needs, step.flags, step.env, step.maySkip && missingReferences()];
    return hash('sha256', JSON.stringify([machine, definition, files]));
  };
}

/** The seed stays the same until {@link forgetSeed}. */
export function keepSeed(): string {
  const seed = read<string>('seed') ?? String(randomInt(2 ** 31));
  write('seed', seed);
  return seed;
}

export function forgetSeed(): void {
  rmSync(join(FOLDER, 'seed.json'), { force: true });
}

function read<T>(name: string): T | undefined {
  const file = join(FOLDER, `${name}.json`);
  return existsSync(file) ? JSON.parse(readFileSync(file, 'utf8')) : undefined;
}

function write(name: string, value: unknown): void {
  mkdirSync(FOLDER, { recursive: true });
  const partial = join(FOLDER, `${process.pid}.partial`);
  writeFileSync(partial, JSON.stringify(value), { flush: true });
  renameSync(partial, join(FOLDER, `${name}.json`));
}
