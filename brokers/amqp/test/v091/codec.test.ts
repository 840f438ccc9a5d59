import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { referencePath } from '../../../../test/support/reference-files.ts';
import type { FieldTable, Properties } from '../../src/model/message.ts';
import { decodeTable, encodeTable, MAX_DEPTH } from '../../src/v091/codec/field-table.ts';
import { Framer } from '../../src/v091/codec/framer.ts';
import { METHODS } from '../../src/v091/codec/methods.ts';
import { decodeProperties, writeProperties } from '../../src/v091/codec/properties.ts';
import { Writer } from '../../src/v091/codec/writer.ts';
import { framesOf, PUBLISH } from './peer.ts';
import { EVERY_PROPERTY } from './samples.ts';

const XML = referencePath('ROBUSTMQ_AMQP_SPEC');

test.skipIf(XML === undefined)('the method table matches the specification', () => {
  const xml = readFileSync(XML, 'utf8');
  const elements = (name: string, text: string): Record<string, string | undefined>[] =>
    [...text.matchAll(new RegExp(`<${name}\\s([^>]*?)(?:/>|>(.*?)</${name}>)`, 'gs'))].map(
      ([, head = '', inner = '']) => ({
        ...Object.fromEntries([...head.matchAll(/(\w+)\s*=\s*"([^"]*)"/g)].map(([, key, value]) => [key, value])),
        inner,
      }),
    );
  const domains = new Map(elements('domain', xml).map(({ name, type }) => [name, type]));
  const specified = elements('class', xml).flatMap((of) =>
    elements('method', of.inner ?? '').map(({ name, index, inner = '' }) => {
      const fields = elements('field', inner).map(({ name = '', type, domain }) => [
        name.replace(/-(.)/g, (_, letter: string) => letter.toUpperCase()),
        type ?? domains.get(domain),
      ]);
      return [`${of.name}.${name}`, Number(of.index), Number(index), fields];
    }),
  );
  const notInThatFile = /^access\.|blocked$|update-secret/;
  const ours = Object.entries(METHODS)
    .filter(([name]) => !notInThatFile.test(name))
    .map(([name, [classId, methodId, fields]]) => [name, classId, methodId, Object.entries(fields)]);
  expect(ours).toEqual(specified);
});

test('every property and field type round-trips', () => {
  expect(decodeProperties(encodeProperties(EVERY_PROPERTY))).toEqual(EVERY_PROPERTY);
});

test('a correlation id that is not valid UTF-8 round-trips unchanged', () => {
  const bytes = Buffer.of(0x04, 0x00, 5, 0xff, 0x41, 0xc3, 0xbc, 0x80);
  expect(encodeProperties(decodeProperties(bytes))).toEqual(bytes);
});

test('an overlong short string is truncated at a character boundary', () => {
  expect(decodeProperties(encodeProperties({ type: 'ü'.repeat(200) })).type).toBe('ü'.repeat(127));
});

test('table nesting depth is limited', () => {
  const nested = (depth: number): FieldTable =>
    new Map(depth > 1 ? [['', { type: 'F', value: nested(depth - 1) }]] : []);
  expect(decodeTable(encodeTable(nested(MAX_DEPTH)))).toEqual(nested(MAX_DEPTH));
  expect(() => decodeTable(encodeTable(nested(MAX_DEPTH + 1)))).toThrow(/nested/);
});

test('frames parse the same however the bytes are split', () => {
  const bytes = framesOf(7, PUBLISH, { properties: EVERY_PROPERTY, body: Buffer.alloc(9000, 'abc') });
  const inPiecesOf = (size: number): string[] => {
    const framer = new Framer(4096);
    const frames: string[] = [];
    for (let at = 0; at < bytes.length; at += size) {
      framer.push(bytes.subarray(at, at + size));
      for (let frame = framer.next(); frame !== undefined; frame = framer.next())
        frames.push(`${framer.type} ${framer.channel} ${frame.bytes.toString('hex', frame.at, frame.end)}`);
    }
    return frames;
  };
  const whole = inPiecesOf(bytes.length);
  expect(whole).toHaveLength(5);
  for (const size of [1, 2, 7, 8, 18, 100, 4096, 5000]) expect(inPiecesOf(size)).toEqual(whole);
});

function encodeProperties(properties: Properties): Buffer {
  const writer = new Writer();
  writeProperties(writer, properties);
  return writer.written;
}
