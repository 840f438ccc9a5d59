import { Readable } from 'node:stream';
import type { FastifyReply } from 'fastify';

const ITEMS_PER_PIECE = 500;

/** Sends a body as JSON. A long list, as the body or as one of its fields, is serialized in pieces. */
export function sendJson(reply: FastifyReply, body: object | undefined): FastifyReply {
  if (body === undefined || !(isLongList(body) || Object.values(body).some(isLongList))) return reply.send(body);
  const pieces = Array.isArray(body) ? listPieces(body) : objectPieces(body);
  return reply.type('application/json; charset=utf-8').send(Readable.from(pieces, { objectMode: false }));
}

function isLongList(value: unknown): boolean {
  return Array.isArray(value) && value.length > ITEMS_PER_PIECE;
}

async function* objectPieces(body: object): AsyncGenerator<string> {
  let separator = '{';
  for (const [name, value] of Object.entries(body)) {
    if (value === undefined) continue;
    yield `${separator}${JSON.stringify(name)}:`;
    if (Array.isArray(value)) yield* listPieces(value);
    else yield JSON.stringify(value);
    separator = ',';
  }
  yield '}';
}

async function* listPieces(items: readonly unknown[]): AsyncGenerator<string> {
  yield '[';
  for (let at = 0; at < items.length; at += ITEMS_PER_PIECE) {
    yield (at === 0 ? '' : ',') + JSON.stringify(items.slice(at, at + ITEMS_PER_PIECE)).slice(1, -1);
    await new Promise((resolve) => setImmediate(resolve));
  }
  yield ']';
}
