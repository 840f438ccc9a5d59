/** Decodes the keys and values of records with the registry's schemas, under the permissions of the request. */

import { frameOf } from '@robustmq/broker-common/internal/schema-parsers';
import { type DecodedPayload, type EncodedPayload, Schemas, subjectOf } from '@robustmq/broker-common/internal/schemas';
import type { Topic } from '@robustmq/core';
import { errorMessage } from '@robustmq/core/internal/runtime';
import type { FastifyRequest } from 'fastify';
import type { AdminContext } from '../../admin/context.ts';
import { maySee } from '../schemas/schema-access.ts';

export type { DecodedPayload, EncodedPayload };

/** A field is absent if no schema applies. */
export interface DecodedJson {
  readonly decodedKey?: DecodedPayload | undefined;
  readonly decodedValue?: DecodedPayload | undefined;
}

export interface PayloadDecoder {
  /** Whether the payload has a schema id, or its topic a schema. It does not load the registry. */
  applies(payload: EncodedPayload): boolean;
  /** One result for each payload. A failure is a result too, so that the bytes can still be shown. */
  decode(payloads: readonly EncodedPayload[]): Promise<(DecodedPayload | undefined)[]>;
}

export function decoderFor(
  request: FastifyRequest,
  context: AdminContext,
  topic: Topic | undefined,
  maxCharacters: number,
): PayloadDecoder {
  const mayDescribe = (subject: string): boolean => maySee(request, subject);
  return {
    applies: ({ side, bytes, headers }) =>
      (topic !== undefined && subjectOf(topic, side) !== undefined) || frameOf(bytes, side, headers) !== undefined,
    async decode(payloads) {
      if (payloads.length === 0) return [];
      try {
        const { decoder } = await context.services.get(Schemas).registry();
        return await decoder.decode(payloads, { topic, client: request.client, maxCharacters, mayDescribe });
      } catch (error) {
        return payloads.map(() => ({ error: `the registry is unavailable: ${errorMessage(error)}` }));
      }
    },
  };
}
