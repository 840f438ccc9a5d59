/** Decides where and when each step of a plan runs. */
import { FIRST, nameOf, type Step } from './plans.ts';
import { recorded } from './times.ts';

/** Starts the steps in order, up to `jobs` at a time. Nothing runs beside a step that is marked `alone`. */
export async function schedule(
  steps: readonly Step[],
  jobs: number,
  run: (step: Step) => Promise<void>,
): Promise<void> {
  const running = new Set<Promise<void>>();
  for (const step of steps) {
    while (running.size >= (step.alone ? 1 : jobs)) await Promise.race(running);
    const task: Promise<void> = run(step).finally(() => running.delete(task));
    running.add(task);
    if (step.alone) await task;
  }
  await Promise.all(running);
}

/** One of `count` parts of similar length, counted from 1. Every machine computes the same parts. */
export function shardOf(steps: readonly Step[], index: number, count: number): readonly Step[] {
  const cost = (step: Step): number => expectedSeconds(step) * (step.alone ? 2 : 1);
  const totals: number[] = Array(count).fill(0);
  const chosen = new Set([FIRST]);
  for (const step of steps.filter((each) => each !== FIRST).sort((a, b) => cost(b) - cost(a))) {
    const shortest = totals.indexOf(Math.min(...totals));
    totals[shortest] += cost(step);
    if (shortest === index - 1) chosen.add(step);
  }
  return steps.filter((step) => chosen.has(step));
}

/** A step of `test:all` that was never measured is assumed to take a fifth of its limit. */
export function expectedSeconds(step: Step): number {
  return recorded('all')[nameOf(step)]?.[0] ?? (step.minutes * 60) / 5;
}
