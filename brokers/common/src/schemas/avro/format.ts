import type { Format } from '../format.ts';
import { jsonForms, parseJson } from '../json-text.ts';
import { avroConflicts } from './conflicts.ts';
import { decodeAvro } from './decode.ts';
import { avroOutline } from './outline.ts';
import { checkAvro } from './payload.ts';
import { type AvroType, avroTypeOf } from './types.ts';

export const format: Format<{ readonly text: string; readonly type: AvroType }> = {
  compile: (source) => ({ text: source.schema, type: avroTypeOf(source) }),

  forms({ text, type }) {
    const { exact, normal } = jsonForms(parseJson(text));
    // clients write a primitive type as either "int" or {"type":"int"}
    const short = `"${type.kind}"`;
    return exact === `{"type":${short}}` ? { exact: short, normal: short } : { exact, normal };
  },

  findMismatch({ type }, payload, isFramed) {
    // if the whole schema is "bytes", Confluent's serializers send the payload without a length prefix
    if (!(isFramed && type.kind === 'bytes')) checkAvro(type, payload);
    return undefined;
  },

  decode: ({ type }, payload, isFramed) => (isFramed && type.kind === 'bytes' ? payload : decodeAvro(type, payload)),

  outline: ({ type }) => avroOutline(type),

  conflicts: ({ reader, writer }) => avroConflicts(reader.type, writer.type),
};
