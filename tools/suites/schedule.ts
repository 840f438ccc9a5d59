/** Decides when each step of a plan is installed and run. */
import { SUITES } from './parts.ts';
import { FIRST, type Step } from './plans.ts';

export interface StepRunner {
  install(step: Step): Promise<void>;
  run(step: Step): Promise<void>;
}

/**
 * Installs the prerequisites of all steps during the first one; installers share caches, so they run one at a time.
 * Then runs the steps that need the whole machine, and then the others in `jobs` lanes.
 */
export async function schedule(steps: readonly Step[], jobs: number, runner: StepRunner): Promise<void> {
  const install = async (): Promise<void> => {
    for (const step of steps) if (SUITES[step.suite].needs !== undefined) await runner.install(step);
  };
  const lane = async (queue: Step[]): Promise<void> => {
    for (let step = queue.shift(); step !== undefined; step = queue.shift()) await runner.run(step);
  };
  await Promise.all([install(), lane(steps.filter((step) => step === FIRST))]);
  await lane(steps.filter(({ alone }) => alone));
  const others = steps.filter((step) => step !== FIRST && !step.alone);
  await Promise.all(Array.from({ length: jobs }, () => lane(others)));
}
