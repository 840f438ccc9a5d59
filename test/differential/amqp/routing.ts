/** The model's exchanges and bindings. */
import type { Message, Queue, State } from './state.ts';
import type { Binding, ExchangeOptions } from './steps.ts';

type Address = Pick<Message, 'key' | 'header'>;

export function route(state: State, first: string, address: Address): Queue[] {
  const reached = new Set([first === '' ? address.key : first]);
  for (const name of reached) {
    const exchange = state.exchanges.get(name);
    if (exchange === undefined) continue;
    const matching = state.bindings.filter(({ source, key }) => source === name && matches(exchange, key, address));
    for (const { destination } of matching) reached.add(destination);
    if (matching.length === 0 && exchange.alternate !== undefined) reached.add(exchange.alternate);
  }
  return [...state.queues.values()].filter(({ name }) => reached.has(name));
}

/** An auto-delete exchange is deleted with its last binding. */
export function removeBindings(state: State, isRemoved: (binding: Binding) => boolean): void {
  const removed = state.bindings.filter(isRemoved);
  state.bindings = state.bindings.filter((binding) => !isRemoved(binding));
  for (const { source } of removed)
    if (state.exchanges.get(source)?.autoDelete && !isBound(state, source)) deleteExchange(state, source);
}

export function deleteExchange(state: State, name: string): void {
  state.exchanges.delete(name);
  removeBindings(state, ({ source, destination }) => source === name || destination === name);
}

export function isBound(state: State, exchange: string): boolean {
  return state.bindings.some(({ source }) => source === exchange);
}

function matches({ type }: ExchangeOptions, pattern: string, { key, header }: Address): boolean {
  if (type === 'fanout') return true;
  if (type === 'topic') return pattern === '#' || pattern === key || (pattern === '*' && !key.includes('.'));
  return pattern === (type === 'headers' ? header : key);
}
