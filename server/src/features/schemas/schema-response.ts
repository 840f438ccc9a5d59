/** Response bodies of the schema registry. */

import { Readable } from 'node:stream';
import type { SubjectVersion } from '@robustmq/broker-common/internal/schema-parsers';
import type { SchemaRegistry, SchemaRow } from '@robustmq/broker-common/internal/schemas';
import type { Pace } from '@robustmq/core/internal/runtime';
import type { FastifyReply } from 'fastify';
import type { SchemaJson, VersionJson } from './schema-json.ts';
import type { Request } from './schema-request.ts';

/** Characters of a listing per written chunk. */
const CHUNK_LENGTH = 65_536;

export async function versionJson(
  request: Request,
  registry: SchemaRegistry,
  subject: string,
  { version, id }: SubjectVersion,
): Promise<VersionJson> {
  return { subject, version, id, ...(await schemaJson(request, registry, (await registry.catalog(id)).schema(id))) };
}

export async function schemaJson(request: Request, registry: SchemaRegistry, stored: SchemaRow): Promise<SchemaJson> {
  const { type, references, importedGuid: guid = stored.guid } = stored;
  return {
    ...(acceptsUnknownFields(request) && { guid }),
    ...(type !== 'AVRO' && { schemaType: type }),
    ...(references.length > 0 && { references }),
    schema: await registry.render(
      stored,
      request.query.format === 'serialized' ? 'serialized' : 'text',
      request.client,
    ),
  };
}

/**
 * Whether the client accepts response fields that older clients fail on. Python's client sends
 * `confluent-accept-unknown-properties` only with a body, so the version header counts too.
 */
export function acceptsUnknownFields({ headers }: Request): boolean {
  return (headers['confluent-accept-unknown-properties'] ?? headers['confluent-client-version']) !== undefined;
}

/** Writes a JSON array in chunks, so that a long one does not block the event loop. */
export function sendList(reply: FastifyReply, items: readonly unknown[], pace: Pace): FastifyReply {
  async function* chunks(): AsyncGenerator<string> {
    let chunk = '[';
    for (const [at, item] of items.entries()) {
      chunk += (at === 0 ? '' : ',') + JSON.stringify(item);
      if (chunk.length < CHUNK_LENGTH) continue;
      yield chunk;
      chunk = '';
      await pace.turn();
    }
    yield `${chunk}]`;
  }
  return reply.type('application/json; charset=utf-8').send(Readable.from(chunks()));
}
