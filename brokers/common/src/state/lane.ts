import { type Clock, type Logger, RobustError, StorageError } from '@robustmq/core';
import { sleep } from '@robustmq/core/internal/runtime';
import type { Reply } from './reply.ts';

const RETRY_MS = 20;
const MAX_RETRY_MS = 500;
/**
 * While the owner is unavailable, the retry delay grows to this fraction of the time waited so far, up to the limit
 * below.
 */
const RETRY_DELAY_FRACTION = 1 / 10;
const MAX_OUTAGE_RETRY_MS = 5000;
/** Limits of one request. A single command may be larger. */
const MAX_REQUEST_BYTES = 1024 * 1024;
const MAX_REQUEST_COMMANDS = 100;

export interface CommandWithReply {
  readonly to: Reply<unknown>;
}

/** The result of a command. */
export type Outcome = { readonly answer?: unknown } | { readonly failure: RobustError };

export interface LanePort<Command> {
  readonly clock: Clock;
  readonly logger: Logger;
  /** When set, nothing more is sent. */
  readonly isClosed: boolean;
  /** Reports that the lane is busy. `until` resolves when no commands are waiting. */
  running(until: Promise<void>): void;
  bytesOf(command: Command): number;
  /**
   * Sends a request. Requests with the same number carry the same commands. Resolves to `none` if the commands were not
   * run, and to `unknown` if they may have been. Never rejects.
   */
  ask(number: number, commands: readonly Command[]): Promise<readonly Outcome[] | 'none' | 'unknown'>;
}

/**
 * An ordered stream of commands for one id from one sender. They take effect in order and each gets one reply, however
 * often the shard moves between nodes: one request is in flight at a time, and is retried until it gets a response.
 */
export class Lane<Command extends CommandWithReply> {
  readonly #port: LanePort<Command>;
  #waiting: Command[] = [];
  #requestNumber = 0;
  #isRunning = false;
  /** A command without a reply may already have run. */
  #isOutcomeUnknown = false;
  #isWithdrawn = false;

  constructor(port: LanePort<Command>) {
    this.#port = port;
  }

  run(command: Command): void {
    this.#waiting.push(command);
    if (this.#isRunning) return;
    this.#isRunning = true;
    // wait a microtask, so that commands from one socket event share a request
    this.#port.running(Promise.resolve().then(() => this.#run()));
  }

  /**
   * Cancels all unanswered commands, without replying to their senders.
   * @returns false, and cancels nothing, if some of them may have run
   */
  withdraw(): boolean {
    if (this.#isOutcomeUnknown) return false;
    this.#isWithdrawn = true;
    this.#waiting = [];
    return true;
  }

  async #run(): Promise<void> {
    while (this.#waiting.length > 0) await this.#sendUntilAnswered(this.#takeNext());
    this.#isRunning = false;
  }

  #takeNext(): readonly Command[] {
    let count = 0;
    let sum = 0;
    for (const command of this.#waiting) {
      sum += this.#port.bytesOf(command);
      if (count === MAX_REQUEST_COMMANDS || (count > 0 && sum > MAX_REQUEST_BYTES)) break;
      count++;
    }
    return this.#waiting.splice(0, count);
  }

  async #sendUntilAnswered(commands: readonly Command[]): Promise<void> {
    const { clock } = this.#port;
    const since = clock.monotonic();
    let left = commands;
    this.#requestNumber++;
    for (let delay = RETRY_MS; !this.#port.isClosed;) {
      const wasOutcomeUnknown = this.#isOutcomeUnknown;
      this.#isOutcomeUnknown = true;
      const outcomes = await this.#port.ask(this.#requestNumber, left);
      if (outcomes === 'none') this.#isOutcomeUnknown = wasOutcomeUnknown;
      else if (outcomes !== 'unknown') {
        this.#isOutcomeUnknown = false;
        this.#requestNumber++;
        left = left.filter((command, at) => !this.#isDone(command, outcomes[at] ?? {}));
        if (left.length === 0) return;
      }
      if (this.#isWithdrawn) return;
      await sleep({ clock }, delay);
      if (this.#isWithdrawn) return;
      const longest = Math.min(
        Math.max((clock.monotonic() - since) * RETRY_DELAY_FRACTION, MAX_RETRY_MS),
        MAX_OUTAGE_RETRY_MS,
      );
      delay = Math.min(2 * delay, longest);
    }
    const closed = new StorageError('CLOSED', 'the node is stopping');
    for (const { to } of left) to.failed(closed);
  }

  /** @returns false if the command should be retried, possibly on another owner */
  #isDone({ to }: Command, outcome: Outcome): boolean {
    try {
      if (!('failure' in outcome)) to.answered(outcome.answer);
      else if (outcome.failure.retryable) return false;
      else to.failed(outcome.failure);
    } catch (err) {
      this.#port.logger.error({ err }, 'could not deliver a reply');
    }
    return true;
  }
}

/** Runs commands in order, each with its own reply. */
export function runAll<Command extends CommandWithReply>(
  commands: readonly Omit<Command, 'to'>[],
  run: (command: Command) => void,
): Promise<readonly Outcome[]> {
  let refusal: RobustError | undefined;
  const results = commands.map(
    (command) =>
      new Promise<Outcome>((resolve) => {
        const to: Reply<unknown> = {
          answered: (answer) => resolve({ answer }),
          failed: (failure) => resolve({ failure }),
        };
        // no command may overtake one that has to be retried
        if (refusal !== undefined) return resolve({ failure: refusal });
        try {
          run({ ...command, to } as Command); // adding `to` completes the command
        } catch (error) {
          const failure = error instanceof RobustError ? error : new RobustError('IO_ERROR', String(error));
          if (failure.retryable) refusal = failure;
          resolve({ failure });
        }
      }),
  );
  return Promise.all(results);
}
