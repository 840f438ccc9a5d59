/**
 * Generates the code that reads and writes one struct. In a shared loop, every property access and call has hundreds of
 * targets, which V8 cannot optimize. Only the field names of our own tables become code.
 */
import type { Reader } from '../wire/reader.ts';
import type { Writer } from '../wire/writer.ts';

interface StructField {
  readonly name: string;
  readonly absent: unknown;
  read(reader: Reader): unknown;
  write(writer: Writer, value: unknown): void;
}

type Message = Record<string, unknown>;

export function structReader(
  fields: readonly StructField[],
  defaults: readonly (readonly [string, unknown])[],
  readTags: ((reader: Reader, message: Message) => void) | undefined,
): StructField['read'] {
  return generate(
    (value) => `(reader) => {
      const message = {
        ${fields.map(({ name, read }) => `${JSON.stringify(name)}: ${value(read)}(reader),`).join('')}
        ${defaults.map(([name, absent]) => `${JSON.stringify(name)}: ${value(absent)},`).join('')}
      };
      ${readTags === undefined ? '' : `${value(readTags)}(reader, message);`}
      return message;
    }`,
  );
}

/** @param tagged undefined in versions without tags */
export function structWriter<Tagged extends StructField>(
  fields: readonly StructField[],
  tagged: readonly Tagged[] | undefined,
  writeTags: (writer: Writer, message: Message, tagged: readonly Tagged[]) => void,
): StructField['write'] {
  const own = ({ name }: StructField): string => `message[${JSON.stringify(name)}]`;
  return generate((value) => {
    const lines = fields.map(
      (one) => `${value(one.write)}(writer, (given = ${own(one)}) === undefined ? ${value(one.absent)} : given);`,
    );
    if (tagged !== undefined) {
      const hasTags = tagged.map((one) => `${own(one)} !== undefined`).join(' || ') || 'false';
      lines.push(`if (${hasTags}) ${value(writeTags)}(writer, message, ${value(tagged)}); else writer.uvarint(0);`);
    }
    return `(writer, message) => { let given; ${lines.join('\n')} }`;
  });
}

/** @param code returns an expression, in which `value` supplies the variable for a value */
function generate<Result>(code: (value: (given: unknown) => string) => string): Result {
  const values: unknown[] = [];
  const expression = code((given) => `v${values.push(given) - 1}`);
  return new Function(...values.map((_, i) => `v${i}`), `'use strict'; return ${expression}`)(...values);
}
