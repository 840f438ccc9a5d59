/** Handler types and helpers for reading requests. */
import type { Caller, Queue } from '../model/port.ts';
import type { AllClients } from './all-clients.ts';
import { malformed } from './codes.ts';
import { type Command, type Fields, isObject } from './frame.ts';
import { BROKER_NAME } from './names.ts';
import type { RegisteredClient } from './registrations.ts';

/** A connection, as handlers see it. */
export interface Client extends RegisteredClient {
  readonly cluster: AllClients;
  /** Aborted when long polls must end. */
  readonly signal: AbortSignal;
  /** Pauses further requests until the returned function is called. Call it exactly once. */
  hold(): () => void;
  /** Warns that a setting of the topic or group `name` was accepted without effect. */
  ignored(name: string, setting: string, why: string): void;
}

export interface Response {
  /** Defaults to success. */
  readonly status?: number;
  readonly remark?: string;
  readonly fields?: Fields;
  readonly body?: Uint8Array;
}

export type Handler = (request: Command, caller: Caller, client: Client) => Response | Promise<Response>;
export type Handlers = Readonly<Record<number, Handler>>;

export const EMPTY_SUCCESS: Response = {};

export function text(fields: Readonly<Record<string, unknown>>, name: string): string {
  const value = fields[name];
  if (typeof value !== 'string' || value === '') throw malformed(`the request has no ${name}`);
  return value;
}

export function integer(fields: Fields, name: string, byDefault?: number): number {
  const value = optionalInteger(fields, name) ?? byDefault;
  if (value === undefined) throw malformed(`the request has no ${name}`);
  return value;
}

export function optionalInteger(fields: Fields, name: string): number | undefined {
  const value = fields[name];
  if (value === undefined || value === '') return undefined;
  const number = Number(value);
  if (!Number.isInteger(number)) throw malformed(`${name} must be an integer`);
  // Java uses Long.MAX_VALUE for "never"
  return Math.max(Math.min(number, Number.MAX_SAFE_INTEGER), Number.MIN_SAFE_INTEGER);
}

export function locator(fields: Fields, name: string): bigint {
  const value = text(fields, name);
  if (!/^\d{1,19}$/.test(value)) throw malformed(`${name} must be the commit log offset of a message`);
  return BigInt(value);
}

export function queueIn(fields: Fields): Queue {
  return { topic: text(fields, 'topic'), queue: integer(fields, 'queueId') };
}

/** Large enough for the heartbeats and lock requests of a client with thousands of queues. */
const MAX_JSON_BYTES = 1_048_576;

export function jsonIn({ body }: Command): Record<string, unknown> {
  if (body.length > MAX_JSON_BYTES) throw malformed(`the body has more than ${MAX_JSON_BYTES} bytes`);
  let value: unknown;
  try {
    value = JSON.parse(body.toString());
  } catch {
    throw malformed('the body is not JSON');
  }
  if (!isObject(value)) throw malformed('the body is not a JSON object');
  return value;
}

export function objectsIn(list: unknown): Record<string, unknown>[] {
  return Array.isArray(list) ? list.filter(isObject) : [];
}

export function json(value: object): Response {
  return { body: Buffer.from(JSON.stringify(value)) };
}

export function messageQueue({ topic, queue }: Queue): object {
  return { brokerName: BROKER_NAME, queueId: queue, topic };
}

/** Not JSON: the keys are objects, as Java's fastjson writes and expects them. */
export function offsetTable(rows: readonly (readonly [Queue, unknown])[]): Buffer {
  const entries = rows.map(([queue, value]) => `${JSON.stringify(messageQueue(queue))}:${JSON.stringify(value)}`);
  return Buffer.from(`{"offsetTable":{${entries.join(',')}}}`);
}
