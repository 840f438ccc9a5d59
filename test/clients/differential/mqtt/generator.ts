/** Generates a scenario with few clients and three topics, so that features interact. */
import type { SeededRandom } from '@robustmq/core/internal/testing';
import { type ClientName, type Connect, isWorker, type Message, type QoS, SHARED_FILTER, type Step } from './steps.ts';

const NAMES = ['a', 'b/1', 'b/1', 'b/2'];
const FILTERS = ['a', 'b/1', 'b/+', 'b/#', '+/1', '#'];
const CLIENT_SETS: ClientName[][] = [
  ['ann', 'bob'],
  ['ann', 'bob'],
  ['ann', 'narrow'],
  ['ann', 'worker1', 'worker2'],
];
const WEIGHTS = { publish: 10, subscribe: 5, connect: 3, leave: 3, hold: 2, release: 1, unsubscribe: 1 };
const ACTIONS = Object.entries(WEIGHTS).flatMap(([action, weight]) => Array<string>(weight).fill(action));

export function generate(random: SeededRandom): Step[] {
  return new Generator(random).steps();
}

class Generator {
  readonly #random: SeededRandom;
  readonly #connected = new Set<ClientName>();
  /**
   * Workers that never end their session: mosquitto assigns shared messages to offline members, and loses them with the
   * session.
   */
  readonly #persistentWorkers: ClientName[];
  readonly #receiveMaximum: number;
  readonly #sharedQos: QoS;

  constructor(random: SeededRandom) {
    this.#random = random;
    this.#persistentWorkers = (['worker1', 'worker2'] as const).filter(() => this.#chance(0.6));
    this.#receiveMaximum = this.#pick([1, 2, 3]);
    this.#sharedQos = this.#pick([1, 1, 2]);
  }

  steps(): Step[] {
    const clients = this.#pick(CLIENT_SETS);
    const steps = clients.flatMap((client) => [this.#connect(client), this.#subscribe(client)]);
    while (steps.length < 32) {
      const client = this.#pick(clients);
      if (this.#chance(0.01)) steps.push({ do: 'idle' });
      else if (this.#connected.has(client)) steps.push(this.#act(client));
      else if (this.#chance(0.4)) steps.push(this.#connect(client));
    }
    return steps;
  }

  #act(client: ClientName): Step {
    const action = this.#pick(ACTIONS);
    if (action === 'subscribe') return this.#subscribe(client);
    if (action === 'unsubscribe') return { do: action, client, filter: this.#filter(client) };
    if (action === 'connect') return this.#connect(client);
    if (action === 'leave') return this.#leave(client);
    if (action === 'release') return { do: action, client };
    const mayHold = !isWorker(client) || (this.#persistentWorkers.includes(client) && this.#sharedQos === 1);
    if (action === 'hold' && mayHold)
      return { do: action, client, answersTo: client !== 'narrow' && this.#chance(0.3) ? 'pubrel' : 'publish' };
    const message = this.#message();
    const kind = this.#chance(0.03) ? 'expiring' : this.#chance(0.1) ? 'burst' : undefined;
    if (message.retain && this.#chance(0.25)) return { do: 'publish', client, ...message, kind: 'empty' };
    return { do: 'publish', client, ...message, kind, isRepeated: this.#flag(message.qos === 2 ? 0.4 : 0) };
  }

  #connect(client: ClientName): Connect {
    this.#connected.add(client);
    const version = client === 'narrow' || this.#chance(0.7) ? 5 : 4;
    const kept = isWorker(client) ? this.#persistentWorkers.includes(client) : this.#chance(0.8);
    const clean = version === 4 || isWorker(client) ? !kept : this.#chance(0.15);
    const isDelayed = this.#flag(version === 5 && kept ? 0.3 : 0);
    // mosquitto may assign a will to the shared subscriber that published it, and then loses it with that session
    const unshared = isWorker(client) && !kept ? { topic: 'a' } : undefined;
    return {
      do: 'connect',
      client,
      version,
      clean,
      kept,
      will: this.#chance(0.4) ? { ...this.#message(), ...unshared, isDelayed } : undefined,
      receiveMaximum: client === 'narrow' ? this.#receiveMaximum : undefined,
      usesAliases: this.#flag(0.2),
      resets: this.#flag(0.5),
      announces: this.#flag(0.5),
    };
  }

  #leave(client: ClientName): Step {
    this.#connected.delete(client);
    const how = this.#pick(['disconnect', 'disconnect', 'with will', 'drop', 'drop'] as const);
    const expiry = !isWorker(client) && how !== 'drop' && this.#chance(0.2) ? this.#pick([0, 1] as const) : undefined;
    return { do: 'leave', client, how, expiry };
  }

  #subscribe(client: ClientName): Step {
    const filter = this.#filter(client);
    if (isWorker(client)) return { do: 'subscribe', client, filter, qos: this.#sharedQos };
    const options = { nl: this.#chance(0.3), rap: this.#chance(0.5), rh: this.#pick([0, 1, 2]) };
    return {
      do: 'subscribe',
      client,
      filter,
      qos: this.#qos(),
      options: this.#chance(0.5) ? options : undefined,
      identifier: this.#pick([undefined, undefined, 1, 2, 3]),
    };
  }

  /**
   * The client with a small receive maximum gets no wildcards, because the protocol would not specify which messages
   * fill its window.
   */
  #filter(client: ClientName): string {
    return isWorker(client) ? SHARED_FILTER : this.#pick(client === 'narrow' ? NAMES : FILTERS);
  }

  #message(): Message {
    return { topic: this.#pick(NAMES), qos: this.#qos(), retain: this.#flag(0.4), hasProperties: this.#flag(0.2) };
  }

  #qos(): QoS {
    return this.#pick([0, 1, 1, 2, 2]);
  }

  /** Undefined instead of false keeps printed steps short. */
  #flag(probability: number): true | undefined {
    return this.#chance(probability) || undefined;
  }

  #chance(probability: number): boolean {
    return this.#random.next() < probability;
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[Math.floor(this.#random.next() * choices.length)];
  }
}
