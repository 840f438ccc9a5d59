import type { Message } from '../model/message.ts';
import type { KnownExchange, KnownQueue } from './catalog.ts';
import { DELAYED_EXCHANGE } from './declarations.ts';
import { integerOf, textOf } from './fields.ts';

/** Tracks which destinations of a message with `x-delay` can only be reached through a delayed exchange. */
export class RouteDelay {
  readonly #ms: number;
  readonly #immediate = new Set<KnownExchange | KnownQueue>();

  static of({ properties }: Message): RouteDelay | undefined {
    const field = properties.headers?.get('x-delay');
    if (field === undefined) return undefined;
    const isFraction = field.type === 'd' || field.type === 'f';
    const ms = Math.trunc(isFraction ? field.value : (integerOf(field) ?? Number(textOf(field))));
    return ms > 0 ? new RouteDelay(ms) : undefined;
  }

  private constructor(ms: number) {
    this.#ms = ms;
  }

  /** The order in which to visit the exchanges: those without delay come first. Routing adds to both sets meanwhile. */
  *order(exchanges: ReadonlySet<KnownExchange>, queues: ReadonlySet<KnownQueue>): Iterable<KnownExchange> {
    for (const exchange of exchanges) {
      if (exchange.type === DELAYED_EXCHANGE) continue;
      this.#immediate.add(exchange);
      yield exchange;
    }
    for (const queue of queues) this.#immediate.add(queue);
    for (const exchange of exchanges) if (!this.#immediate.has(exchange)) yield exchange;
  }

  /** As in RabbitMQ's plug-in, a second delayed exchange on the way adds nothing. */
  msTo(destination: KnownExchange | KnownQueue): number {
    return this.#immediate.has(destination) ? 0 : this.#ms;
  }
}
