import { sleep } from '../../runtime/async/sleep.ts';
import { settlesWithin } from '../../runtime/async/timeout.ts';
import { StorageError } from '../../runtime/errors.ts';
import type { Clock } from '../../runtime/world.ts';
import type { Claim, Question, ReaderKind } from './claims.ts';

/** A survey may read a million sessions, so the next one waits this many times as long as it took. */
const PAUSE_FACTOR = 5;
/** One that has failed or is overdue has mostly waited. */
const MAX_WORK_IF_FAILED_MS = 1000;
const TIMEOUT_MS = 120_000;

interface Waiting {
  readonly question: Question;
  readonly answer: PromiseWithResolvers<Claim[]>;
}

/** Asks one kind of reader. The questions that arrive during a survey share the next one. */
export class Surveys {
  readonly kind: ReaderKind;
  readonly #world: { readonly clock: Clock; readonly signal: AbortSignal };
  #waiting: Waiting[] = [];
  #isRunning = false;
  #pause: AbortController | undefined;
  #nextAt = Number.NEGATIVE_INFINITY;

  constructor(kind: ReaderKind, world: { readonly clock: Clock; readonly signal: AbortSignal }) {
    this.kind = kind;
    this.#world = world;
  }

  /** Whether a question would be asked at once. */
  get isIdle(): boolean {
    return !this.#isRunning && this.#nextAt <= this.#world.clock.monotonic();
  }

  ask(question: Question): Promise<Claim[]> {
    const answer = Promise.withResolvers<Claim[]>();
    this.#waiting.push({ question, answer });
    if (question.isUrgent) this.#pause?.abort();
    if (!this.#isRunning) void this.#run();
    return answer.promise;
  }

  async #run(): Promise<void> {
    const { clock } = this.#world;
    this.#isRunning = true;
    while (this.#waiting.length > 0) {
      if (this.#nextAt > clock.monotonic() && !this.#waiting.some(({ question }) => question.isUrgent))
        await this.#waitForTurn();
      const startedAt = clock.monotonic();
      // a shard has one purpose in a survey, since a claim does not say which question it answers
      const byShard = Map.groupBy(this.#waiting, ({ question }) => keyOf(question.topic.id, question.shard));
      const asked = [...byShard.values()].flatMap((all) =>
        all.filter(({ question }) => question.purpose === all[0]?.question.purpose),
      );
      const taken = new Set(asked);
      this.#waiting = this.#waiting.filter((one) => !taken.has(one));
      const hasFailed = await this.#survey(asked).then(
        () => false,
        (error: unknown) => {
          for (const { answer } of asked) answer.reject(error);
          return true;
        },
      );
      const tookMs = clock.monotonic() - startedAt;
      const workMs = hasFailed || tookMs > TIMEOUT_MS ? Math.min(tookMs, MAX_WORK_IF_FAILED_MS) : tookMs;
      this.#nextAt = clock.monotonic() + PAUSE_FACTOR * workMs;
    }
    this.#isRunning = false;
  }

  async #waitForTurn(): Promise<void> {
    const { clock, signal } = this.#world;
    this.#pause = new AbortController();
    await sleep({ clock, signal: AbortSignal.any([signal, this.#pause.signal]) }, this.#nextAt - clock.monotonic());
    this.#pause = undefined;
  }

  async #survey(asked: readonly Waiting[]): Promise<void> {
    const { clock, signal } = this.#world;
    if (signal.aborted) throw new StorageError('CLOSED', 'the node is stopping');
    const answer = this.kind.claims(asked.map(({ question }) => question));
    if (!(await settlesWithin(clock, TIMEOUT_MS, answer)))
      throw new StorageError('TIMEOUT', 'the readers did not say in time what they are owed');
    const claims = Map.groupBy(await answer, ({ topicId, shard }) => keyOf(topicId, shard));
    for (const { question, answer } of asked) {
      const ofShard = claims.get(keyOf(question.topic.id, question.shard)) ?? [];
      answer.resolve(ofShard.filter(({ from }) => from < question.before));
    }
  }
}

function keyOf(topicId: string, shard: number): string {
  return `${topicId}/${shard}`;
}
