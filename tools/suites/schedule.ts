/** Decides when each step of a plan is installed and run. */
import { SUITES } from './parts.ts';
import { FIRST, type Step } from './plans.ts';

export interface StepRunner {
  install(step: Step): Promise<void>;
  run(step: Step): Promise<void>;
}

/**
 * Runs the steps in `jobs` lanes, each of which takes the first step that is installed. The last lane begins by
 * installing the prerequisites of all steps, already during the first step. Installers share caches, so they run one at
 * a time. They get no lane of their own: on two cores, that made tests miss their time limits.
 */
export async function schedule(steps: readonly Step[], jobs: number, runner: StepRunner): Promise<void> {
  const installing = new Map<Step, Promise<unknown>>();
  let allInstalled: Promise<unknown> = Promise.resolve();
  for (const step of steps.filter(({ suite }) => SUITES[suite].needs !== undefined)) {
    allInstalled = allInstalled.then(() => runner.install(step)).then(() => installing.delete(step));
    installing.set(step, allInstalled);
  }

  const pending = new Set(steps);
  const lane = async (): Promise<void> => {
    while (pending.size > 0) {
      const step = [...pending].find((candidate) => !installing.has(candidate));
      if (step === undefined) await Promise.race(installing.values());
      else if (pending.delete(step)) await runner.run(step);
    }
  };
  if (pending.delete(FIRST)) await runner.run(FIRST);
  await Promise.all([...Array.from({ length: jobs - 1 }, lane), allInstalled.then(lane)]);
}
