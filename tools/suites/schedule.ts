/** Decides when each step of a plan is installed and run. */
import { SUITES } from './parts.ts';
import { FIRST, type Step } from './plans.ts';

export interface StepRunner {
  install(step: Step): Promise<void>;
  run(step: Step): Promise<void>;
}

/**
 * Runs the steps in `jobs` lanes, each of which takes the first step that is installed. One more lane uses the CPU time
 * that these leave idle: it installs the prerequisites of all steps, and then runs steps that mostly wait. Installers
 * share caches, so they run one at a time.
 */
export async function schedule(steps: readonly Step[], jobs: number, runner: StepRunner): Promise<void> {
  const installing = new Map<Step, Promise<unknown>>();
  let allInstalled: Promise<unknown> = Promise.resolve();
  for (const step of steps.filter(({ suite }) => SUITES[suite].needs !== undefined)) {
    allInstalled = allInstalled.then(() => runner.install(step)).then(() => installing.delete(step));
    installing.set(step, allInstalled);
  }

  const pending = new Set(steps);
  const lane = async (accepts: (step: Step) => boolean): Promise<void> => {
    for (;;) {
      const candidates = [...pending].filter(accepts);
      if (candidates.length === 0) return;
      const step = candidates.find((candidate) => !installing.has(candidate));
      if (step === undefined) await installing.get(candidates[0]);
      else if (pending.delete(step)) await runner.run(step);
    }
  };
  await lane((step) => step === FIRST);
  await Promise.all([
    ...Array.from({ length: jobs }, () => lane(() => true)),
    allInstalled.then(() => lane(({ mostlyWaits }) => mostlyWaits === true)),
  ]);
}
