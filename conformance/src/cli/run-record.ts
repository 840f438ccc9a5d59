import { appendFileSync, existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

type Result = 'passed' | 'failed' | 'not claimed';
type Event = Result | 'planned' | 'started' | 'completed';

/** The progress of a run. It is written to a file synchronously, so that it survives a crash of the process. */
export class RunRecord {
  readonly #path: string;

  constructor(folder: string) {
    this.#path = join(folder, 'progress');
  }

  planned(tasks: readonly { readonly kind: string; readonly id: string }[]): void {
    for (const { kind, id } of tasks) this.#append('planned', `${kind} ${id}`);
  }

  started(name: string): void {
    this.#append('started', name);
  }

  finished(stage: string, id: string, result: Result): void {
    this.#append(result, `${stage} ${id}`);
  }

  /** The command has printed its scorecard or its error. */
  completed(): void {
    this.#append('completed', '');
  }

  get isComplete(): boolean {
    return this.#namesOf('completed').length > 0;
  }

  get activity(): string {
    if (this.#namesOf('planned').length === 0) return 'the engine was loaded';
    return `${this.#unfinished('started')[0] ?? 'no check'} ran`;
  }

  /** The results of a run that ended early. */
  describe(): string {
    if (this.#namesOf('planned').length === 0) return 'Not tested: all checks';
    const list = (names: string[]): string => (names.length === 0 ? '0' : `${names.length} (${names.join(', ')})`);
    return [
      `Passed: ${this.#namesOf('passed').length}`,
      `Failed: ${list(this.#namesOf('failed'))}`,
      `Not tested: ${list([...this.#unfinished('planned'), ...this.#namesOf('not claimed')])}`,
    ].join('\n');
  }

  #unfinished(event: Event): string[] {
    const finished = this.#namesOf('passed', 'failed', 'not claimed');
    return this.#namesOf(event).filter((name) => !finished.includes(name));
  }

  #namesOf(...events: Event[]): string[] {
    const lines = existsSync(this.#path) ? readFileSync(this.#path, 'utf8').split('\n') : [];
    return lines.flatMap((line) => {
      const [event, name = ''] = line.split('\t');
      return events.some((each) => each === event) ? [name] : [];
    });
  }

  #append(event: Event, name: string): void {
    appendFileSync(this.#path, `${event}\t${name}\n`);
  }
}
