/** Limits on request bodies. No body is read before its sender has been authenticated. */
import { PacketReservation } from '@robustmq/broker-common/internal/net';
import type { Clock, JsonSchema } from '@robustmq/core';
import { type JsonObject, validateData } from '@robustmq/core/internal/config';
import type { MemoryShare } from '@robustmq/core/internal/runtime';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { invalidRequest } from './errors.ts';

/**
 * A value can take two bytes as JSON but about fifty in memory. This limit allows 10,000 records with seven headers
 * each.
 */
const MAX_JSON_VALUES = 250_000;

const [QUOTE, BACKSLASH, COMMA, OPEN_ARRAY, OPEN_OBJECT] = Buffer.from('"\\,[{');

/** Large bodies count against the node's memory limit while they arrive, and are not read until memory is available. */
export function limitBodies(app: FastifyInstance, memory: MemoryShare, clock: Clock): void {
  app.addHook('preParsing', async (request, reply) => {
    const bytes = expectedBytes(request);
    if (bytes === 0 || request.client === undefined || reply.raw.destroyed) return;
    const reservation = new PacketReservation(memory, clock);
    request.raw.once('end', () => reservation.close());
    reply.raw.once('close', () => reservation.close());
    await reservation.enter(bytes);
  });
  const parse = app.getDefaultJsonParser('error', 'error');
  app.addContentTypeParser<string>('application/json', { parseAs: 'string' }, (request, text, done) => {
    const refusal = tooManyValues(text);
    if (refusal === undefined) void parse(request, text, done);
    else done(refusal);
  });
}

/** For routes that accept JSON under any content type. An empty body is undefined. @throws REQUEST_INVALID */
export function parseBody(text: string, maxValues: number = MAX_JSON_VALUES): unknown {
  const refusal = tooManyValues(text, maxValues);
  if (refusal !== undefined) throw refusal;
  try {
    return text === '' ? undefined : JSON.parse(text);
  } catch {
    throw invalidRequest('the body is not JSON');
  }
}

/**
 * Returns an error if the text has more than `limit` JSON values. Call it before parsing. An empty array or object
 * counts twice.
 */
export function tooManyValues(json: string, limit: number = MAX_JSON_VALUES): Error | undefined {
  if (json.length <= limit) return undefined;
  let values = 1;
  for (let at = 0; at < json.length; at++) {
    const code = json.charCodeAt(at);
    if (code === QUOTE) at = stringEnd(json, at);
    else if ((code === COMMA || code === OPEN_ARRAY || code === OPEN_OBJECT) && ++values > limit)
      return invalidRequest(`the body has more than ${limit} JSON values`, 'Split it into several requests');
  }
  return undefined;
}

/** The position of the closing quote. */
function stringEnd(json: string, start: number): number {
  for (let at = json.indexOf('"', start + 1); at >= 0; at = json.indexOf('"', at + 1)) {
    let backslashes = 0;
    while (json.charCodeAt(at - 1 - backslashes) === BACKSLASH) backslashes++;
    if (backslashes % 2 === 0) return at;
  }
  return json.length;
}

/** The expected size of the body. Returns 0 for a body that will be rejected because of its declared length. */
function expectedBytes({ headers, routeOptions: { bodyLimit } }: FastifyRequest): number {
  if (headers['transfer-encoding'] !== undefined) return bodyLimit;
  const declared = Number(headers['content-length'] ?? 0);
  return declared <= bodyLimit ? declared : 0;
}

/** @throws REQUEST_INVALID */
export function checkBody<T>(body: unknown, schema: JsonSchema): T {
  if (typeof body !== 'object' || body === null || Array.isArray(body))
    throw invalidRequest('the body must be a JSON object', 'Send it with content-type: application/json');
  // parsed from JSON by fastify
  const problems = validateData(body as JsonObject, schema);
  if (problems.length > 0)
    throw invalidRequest(
      problems.map(({ path, message }) => (path === '' ? message : `${path}: ${message}`)).join('; '),
    );
  // validated by the schema above
  return body as T;
}
