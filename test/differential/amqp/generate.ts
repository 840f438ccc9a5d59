/**
 * Generates scenarios with few names and many steps, so that features interact. Only steps that the model can predict
 * are kept.
 */
import type { SeededRandom } from '@robustmq/core/testing';
import { initialState, predict } from './model.ts';
import type { State } from './state.ts';
import { type Action, type ChannelOptions, CLIENTS, type QueueOptions, type Step } from './steps.ts';

const STEPS = 50;
const EXCHANGES = ['x0', 'x1', 'x2'];
const QUEUES = ['q0', 'q1', 'q2'];
const KEYS = ['a', 'a', 'a.b'];
const PATTERNS = [...KEYS, '#', '*'];
/** Every scenario begins with these. */
const OPENING_STEPS: readonly Kind[] = [
  'exchange',
  'exchange',
  'queue',
  'queue',
  'queue',
  'bind',
  'bind',
  'bind',
  'reopen',
];
// biome-ignore format: a table
const WEIGHTS = {
  exchange: 3, deleteExchange: 1, queue: 5, deleteQueue: 1, bind: 6, unbind: 2, publish: 22, get: 9, consume: 6,
  cancel: 4, settle: 36, purge: 1, recover: 1, endTransaction: 20, reopen: 4, idle: 1,
};
const KINDS = Object.entries(WEIGHTS).flatMap(([kind, weight]) => Array<Kind>(weight).fill(kind as Kind));

type Kind = keyof typeof WEIGHTS;

export function generate(random: SeededRandom): Step[] {
  const draw = new RandomChoices(random);
  const steps: Step[] = [];
  for (let state = initialState(), tries = 0; steps.length < STEPS; tries++) {
    const action = draw.action(OPENING_STEPS[tries] ?? draw.among(KINDS), state, steps.length);
    const owner = 'queue' in action && draw.chance(0.9) ? state.queues.get(action.queue)?.owner : undefined;
    const step = { ...action, client: owner ?? draw.among(CLIENTS) };
    const prediction = predict(state, step);
    if (prediction === undefined) continue;
    state = prediction.flow.state;
    steps.push(step);
  }
  return steps;
}

class RandomChoices {
  readonly #random: SeededRandom;

  constructor(random: SeededRandom) {
    this.#random = random;
  }

  among<T>(choices: readonly T[]): T {
    return choices[Math.floor(this.#random.next() * choices.length)];
  }

  chance(probability: number): true | undefined {
    return this.#random.next() < probability || undefined;
  }

  action(kind: Kind, { queues, exchanges, bindings }: State, at: number): Action {
    const unused = (names: string[], used: Map<string, unknown>): string | undefined =>
      names.find((name) => !used.has(name));
    const [queue, exchange, pick] = [this.among(QUEUES), this.among(EXCHANGES), this.among([0, 0, 1, 2, 3])];
    const destination = this.chance(0.75) ? queue : this.among(EXCHANGES);
    const binding = { source: exchange, destination, key: this.among(PATTERNS) };
    const actions: Record<Kind, () => Action> = {
      exchange: () => ({
        do: 'declareExchange',
        exchange: unused(EXCHANGES, exchanges) ?? exchange,
        type: this.among(['direct', 'fanout', 'fanout', 'topic', 'headers']),
        autoDelete: this.chance(0.25),
        alternate: this.chance(0.4) && this.among(EXCHANGES),
      }),
      deleteExchange: () => ({ do: 'deleteExchange', exchange, ifUnused: this.chance(0.3) }),
      queue: () => ({ do: 'declareQueue', queue: unused(QUEUES, queues) ?? queue, ...this.#queueOptions() }),
      deleteQueue: () => ({ do: 'deleteQueue', queue, ifUnused: this.chance(0.2), ifEmpty: this.chance(0.2) }),
      bind: () => ({ do: 'bind', ...binding }),
      unbind: () => ({ do: 'unbind', ...this.among([binding, ...bindings]) }),
      publish: () => ({
        do: 'publish',
        ...(this.chance(0.4) ? { exchange: '', key: queue } : { exchange, key: this.among(KEYS) }),
        bodies: [...this.among(['a', 'a', 'ab', 'abcd'])].map((letter) => `${at}${letter}`.padEnd(3 + pick, '.')),
        mandatory: this.chance(0.5),
        priority: this.chance(0.6) && this.among([0, 1, 2, 3]),
        expires: this.chance(0.15),
      }),
      get: () => ({ do: 'get', queue, noAck: this.chance(0.2) }),
      consume: () => ({
        do: 'consume',
        queue,
        prefetch: this.among([0, 1, 1, 2]),
        priority: this.among([0, 1]),
        noAck: this.chance(0.1),
        exclusive: this.chance(0.1),
      }),
      cancel: () => ({ do: 'cancel', pick }),
      settle: () => ({ do: 'settle', outcome: this.among(OUTCOMES), pick, multiple: this.chance(0.35) }),
      purge: () => ({ do: 'purge', queue }),
      recover: () => ({ do: 'recover' }),
      endTransaction: () => ({ do: this.among(['commit', 'commit', 'rollback']) }),
      reopen: () => ({ do: this.among(['closeChannel', 'closeConnection', 'dropLink']), ...this.#channelOptions() }),
      idle: () => ({ do: 'idle' }),
    };
    return actions[kind]();
  }

  #queueOptions(): QueueOptions {
    const deadLetters = this.chance(0.5)
      ? { deadLetterExchange: '', deadLetterKey: this.among(QUEUES) }
      : { deadLetterExchange: this.among(EXCHANGES), deadLetterKey: this.chance(0.3) && this.among(KEYS) };
    const limit = this.chance(0.7) ? { maxLength: this.among([1, 2, 3]) } : { maxBytes: this.among([7, 12]) };
    const overflow = this.among([undefined, 'drop-head', 'reject-publish', 'reject-publish-dlx'] as const);
    return {
      durable: this.chance(0.6),
      exclusive: this.chance(0.15),
      autoDelete: this.chance(0.2),
      maxPriority: this.chance(0.3) && 2,
      singleActiveConsumer: this.chance(0.15),
      ...(this.chance(0.55) && { ...limit, overflow }),
      ...(this.chance(0.7) && deadLetters),
    };
  }

  #channelOptions(): ChannelOptions {
    return { transactional: this.chance(0.4), sharedPrefetch: this.chance(0.35) && this.among([1, 2, 3]) };
  }
}

const OUTCOMES = ['ack', 'requeue', 'reject', 'reject'] as const;
