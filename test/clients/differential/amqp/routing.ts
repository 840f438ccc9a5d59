/** The model's exchanges and bindings. */
import { alternateOf } from './policies.ts';
import type { Message, Queue, State } from './state.ts';
import type { Binding, ExchangeOptions, Publish } from './steps.ts';

type Address = Pick<Message, 'keys' | 'header'>;

export function addressOf({ key, cc, bcc }: Publish): Address {
  return { keys: [key, cc ?? key, bcc ?? key], header: key };
}

export function route(state: State, first: string, address: Address): Queue[] {
  const reached = new Set(first === '' ? address.keys : [first]);
  for (const name of reached) {
    const exchange = state.exchanges.get(name);
    if (exchange === undefined) continue;
    const matching = state.bindings.filter(({ source, key }) => source === name && matches(exchange, key, address));
    for (const { destination } of matching) reached.add(destination);
    const alternate = alternateOf(state, name);
    if (matching.length === 0 && alternate !== undefined) reached.add(alternate);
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

function matches({ type }: ExchangeOptions, pattern: string, { keys, header }: Address): boolean {
  if (type === 'fanout') return true;
  if (type === 'topic') return keys.some((key) => matchesWords(pattern.split('.'), key.split('.')));
  return type === 'headers' ? pattern === header : keys.includes(pattern);
}

function matchesWords([first, ...rest]: readonly string[], words: readonly string[]): boolean {
  if (first === undefined) return words.length === 0;
  if (first === '#') return [...words, ''].some((_, skipped) => matchesWords(rest, words.slice(skipped)));
  return words.length > 0 && (first === '*' || first === words[0]) && matchesWords(rest, words.slice(1));
}
