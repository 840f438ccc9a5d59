/** A reporter for vitest that prints a line for each tenth of the test files, to a terminal or a log. */
import type { Reporter } from 'vitest/node';

export default class ProgressReporter implements Reporter {
  #total = 0;
  #done = 0;

  onTestRunStart(files: readonly unknown[]): void {
    this.#total = files.length;
  }

  onTestModuleEnd(): void {
    if (++this.#done % Math.ceil(this.#total / 10) === 0)
      console.log(`${this.#done} of ${this.#total} test files, ${Math.round(process.uptime())} s`);
  }
}
