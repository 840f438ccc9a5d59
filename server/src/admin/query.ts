import type { FastifyRequest } from 'fastify';
import { invalidRequest } from './errors.ts';

/** A repeated parameter would reach its route as an array. Keep only the last value, as the command line does. */
export function keepLastParameters({ query }: FastifyRequest): void {
  for (const [name, value] of Object.entries(query ?? {}))
    if (Array.isArray(value)) Reflect.set(query ?? {}, name, value.at(-1));
}

/** @throws REQUEST_INVALID */
export function parseCount(name: string, text: string): number {
  const value = /^[0-9]{1,16}$/.test(text) ? Number(text) : Number.NaN;
  if (Number.isSafeInteger(value)) return value;
  throw invalidRequest(`${name} must be a whole number, not ${JSON.stringify(text.slice(0, 40))}`);
}

/** @throws REQUEST_INVALID */
export function parseLimit(text: string, max: number): number {
  const limit = Number(text);
  if (/^\d+$/.test(text) && limit >= 1 && limit <= max) return limit;
  throw invalidRequest(`limit must be 1 to ${max}`);
}

/**
 * A parameter without a value is true.
 * @throws REQUEST_INVALID
 */
export function parseSwitch(name: string, text = 'false'): boolean {
  if (text === '' || text === 'true' || text === 'false') return text !== 'false';
  throw invalidRequest(`${name} must be true or false, not ${JSON.stringify(text.slice(0, 40))}`);
}
