import type { FastifyInstance } from 'fastify';
import { allow, mayDo } from '../../admin/allow.ts';
import type { AdminContext } from '../../admin/context.ts';
import { objectSchema } from '../../admin/object-schema.ts';
import { documented } from '../../admin/openapi.ts';
import { type DecodedJson, type DecodedPayload, decoderFor, type EncodedPayload } from './decode-records.ts';
import { fromJson, RECORD_FIELDS, type RecordJson } from './record-json.ts';

const MAX_CHARACTERS = 200_000;
const { shard: _, ...FIELDS } = RECORD_FIELDS;
const RECORD = objectSchema([], { ...FIELDS, topic: { type: 'string' } });

export function decodeRoutes(app: FastifyInstance, context: AdminContext): void {
  app.post<{ Body: RecordJson & { topic?: string } }>(
    '/api/v1/decode',
    documented({
      summary: "Decodes a record's key and value to JSON, by their schema ids or the schemas of the given topic",
      // the caller already has the bytes, so only the schemas need a permission
      authorize: (request) => allow(request, 'connect'),
      body: RECORD,
      responses: { 200: 'for the key and the value, the JSON or why there is none', 400: 'error' },
      config: { isReadOnly: true },
    }),
    async (request): Promise<DecodedJson> => {
      const { topic: name, ...json } = request.body;
      const isVisible = name !== undefined && mayDo(request, 'describe', { type: 'topic', name });
      const decoder = decoderFor(
        request,
        context,
        isVisible ? context.storage().topic(name) : undefined,
        MAX_CHARACTERS,
      );
      const record = fromJson(json, 0);
      const decode = async (side: EncodedPayload['side']): Promise<DecodedPayload | undefined> => {
        const bytes = record[side];
        const payloads = bytes ? [{ side, bytes, headers: record.headers }].filter(decoder.applies) : [];
        return (await decoder.decode(payloads))[0];
      };
      return { decodedKey: await decode('key'), decodedValue: await decode('value') };
    },
  );
}
