import type { Step } from './prove.ts';
import type { Terminal } from './terminal.ts';

/** Reports progress: one updating line on a terminal, otherwise one line per check. */
export class Progress {
  readonly #stream: Terminal['stderr'];

  constructor(stream: Terminal['stderr']) {
    this.#stream = stream;
  }

  show(step: Step): void {
    if (step.kind === 'rates') {
      this.#line('measuring');
      return;
    }
    const { stage, id, result, done, of } = step;
    const width = String(of).length;
    const words = result === 'not claimed' ? 'not claimed or not tested' : result;
    const text = `[${String(done).padStart(width)}/${of}] ${stage} ${id} ${step.isInconclusive ? 'could not tell' : words}`;
    if (result === 'failed') this.clear();
    this.#line(text, result === 'failed');
  }

  /** Clears the progress line. Call it before writing anything else. */
  clear(): void {
    if (this.#stream.isTTY) this.#stream.write('\r\u001b[K');
  }

  #line(text: string, stays = false): void {
    if (!this.#stream.isTTY || stays) this.#stream.write(`${text}\n`);
    else this.#stream.write(`\r\u001b[K${text.slice(0, Math.max(20, (this.#stream.columns ?? 80) - 1))}`);
  }
}
