/**
 * Generates scenarios with few names and many steps, so that features interact. Only steps that the model can predict
 * are kept.
 */
import type { SeededRandom } from '@robustmq/core/internal/testing';
import { initialState, predict } from './model.ts';
import type { State } from './state.ts';
import {
  type Action,
  type ChannelOptions,
  CLIENTS,
  type Policy,
  type QueueOptions,
  type QueueRules,
  type Step,
} from './steps.ts';

const STEPS = 50;
const EXCHANGES = ['x0', 'x1', 'x2'];
const MORE_EXCHANGES = [...EXCHANGES, 'x3', 'x4'];
const QUEUES = ['q0', 'q1', 'q2'];
const KEYS = ['a', 'a', 'a.b'];
const PATTERNS = [...KEYS, '#', '*'];
const MORE_PATTERNS = [...PATTERNS, 'b', 'a.#', '#.b', '*.*'];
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
  cancel: 4, settle: 36, purge: 1, recover: 1, endTransaction: 20, reopen: 4, idle: 1, setPolicy: 14, deletePolicy: 8,
};
const KINDS = Object.entries(WEIGHTS).flatMap(([kind, weight]) => Array<Kind>(weight).fill(kind as Kind));

/** A scenario with exchange-to-exchange routes continues with these. */
const ROUTE_STEPS: readonly Kind[] = [...Array(3).fill('exchange'), ...Array(9).fill('bind')];

type Kind = keyof typeof WEIGHTS;

export function generate(random: SeededRandom, version?: string): Step[] {
  const draw = new RandomChoices(random);
  const steps: Step[] = [];
  const routeSteps = draw.hasRoutes ? ROUTE_STEPS : [];
  const opening = [...OPENING_STEPS, ...routeSteps];
  const kinds = KINDS.filter((kind) => draw.hasPolicies || !kind.endsWith('Policy'));
  for (let state = initialState(), tries = 0; steps.length < STEPS + routeSteps.length; tries++) {
    const action = draw.action(opening[tries] ?? draw.among(kinds), state, steps.length);
    const owner = 'queue' in action && draw.chance(0.9) ? state.queues.get(action.queue)?.owner : undefined;
    const step = { ...action, client: owner ?? draw.among(CLIENTS) };
    const prediction = predict(state, step);
    if (prediction === undefined || (version === '3.10' && prediction.flow.returnsCreditTwice)) continue;
    state = prediction.flow.state;
    steps.push(step);
  }
  return steps;
}

class RandomChoices {
  readonly hasPolicies: true | undefined;
  readonly hasRoutes: true | undefined;
  readonly #hasQuorumQueues: true | undefined;
  readonly #random: SeededRandom;

  constructor(random: SeededRandom) {
    this.#random = random;
    [this.hasPolicies, this.hasRoutes, this.#hasQuorumQueues] = [this.chance(0.4), this.chance(0.3), this.chance(0.4)];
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
    const { hasRoutes } = this;
    const exchangeNames = hasRoutes ? MORE_EXCHANGES : EXCHANGES;
    const [queue, exchange, pick] = [this.among(QUEUES), this.among(exchangeNames), this.among([0, 0, 1, 2, 3])];
    const destination = this.chance(hasRoutes ? 0.4 : 0.75) ? queue : this.among(exchangeNames);
    const binding = { source: exchange, destination, key: this.among(hasRoutes ? MORE_PATTERNS : PATTERNS) };
    const actions: Record<Kind, () => Action> = {
      exchange: () => ({
        do: 'declareExchange',
        exchange: unused(exchangeNames, exchanges) ?? exchange,
        type: this.among(['direct', 'fanout', 'fanout', 'topic', 'headers']),
        autoDelete: this.chance(0.25),
        alternate: this.chance(0.4) && this.among(exchangeNames),
        internal: hasRoutes && this.chance(0.2),
      }),
      deleteExchange: () => ({ do: 'deleteExchange', exchange, ifUnused: this.chance(0.3) }),
      queue: () => ({ do: 'declareQueue', queue: unused(QUEUES, queues) ?? queue, ...this.#queueOptions() }),
      deleteQueue: () => ({ do: 'deleteQueue', queue, ifUnused: this.chance(0.2), ifEmpty: this.chance(0.2) }),
      bind: () => ({ do: 'bind', ...binding }),
      unbind: () => ({ do: 'unbind', ...this.among([binding, ...bindings]) }),
      setPolicy: () => ({ do: 'setPolicy', ...this.#policy() }),
      deletePolicy: () => ({ do: 'deletePolicy', priority: this.among([0, 1]), operator: this.chance(0.3) }),
      publish: () => ({
        do: 'publish',
        ...(this.chance(0.4) ? { exchange: '', key: queue } : { exchange, key: this.among(KEYS) }),
        cc: hasRoutes && this.chance(0.25) && this.among(['b', ...KEYS, ...QUEUES]),
        // we do not store these keys for a dead-letter exchange that a policy may set later
        bcc: hasRoutes && this.chance(this.hasPolicies ? 0 : 0.15) && this.among(['b', ...KEYS, ...QUEUES]),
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
    // declared arguments would hide most policies
    const rules = this.hasPolicies && this.chance(0.5) ? {} : this.#rules();
    const common = { ...rules, singleActiveConsumer: this.chance(0.15) };
    if (this.#hasQuorumQueues && this.chance(0.7)) {
      const deliveryLimit = this.among([undefined, 0, 1, 2, 5]);
      return { ...common, quorum: true, durable: true, overflow: undefined, deliveryLimit };
    }
    return {
      ...common,
      durable: this.chance(0.6),
      exclusive: this.chance(0.15),
      autoDelete: this.chance(0.2),
      maxPriority: this.chance(0.3) && 2,
    };
  }

  #policy(): Policy {
    const [priority, pattern] = [this.among([0, 1]), this.among([...QUEUES, 'q[01]', 'q[0-2]', '[qx][0-4]'])];
    const limits = {
      deliveryLimit: this.#hasQuorumQueues && this.chance(0.3) && this.among([1, 2]),
      messageTtl: this.chance(0.1) && 0,
    };
    if (this.chance(0.2)) return { operator: true, priority, pattern, definition: { ...limits, ...this.#limit() } };
    return { priority, pattern, definition: { ...limits, ...this.#rules(), alternate: this.among(EXCHANGES) } };
  }

  #rules(): QueueRules {
    const deadLetters = this.chance(0.5)
      ? { deadLetterExchange: '', deadLetterKey: this.among(QUEUES) }
      : { deadLetterExchange: this.among(EXCHANGES), deadLetterKey: this.chance(0.3) && this.among(KEYS) };
    const overflow = this.among([undefined, 'drop-head', 'reject-publish', 'reject-publish-dlx'] as const);
    return { ...(this.chance(0.55) && { ...this.#limit(), overflow }), ...(this.chance(0.7) && deadLetters) };
  }

  #limit(): QueueRules {
    return this.chance(0.7) ? { maxLength: this.among([1, 2, 3]) } : { maxBytes: this.among([7, 12]) };
  }

  #channelOptions(): ChannelOptions {
    return { transactional: this.chance(0.4), sharedPrefetch: this.chance(0.35) && this.among([1, 2, 3]) };
  }
}

const OUTCOMES = ['ack', 'requeue', 'reject', 'reject'] as const;
