import { expect, test } from 'vitest';
import { decodeNodeMessage, encodeNodeMessage } from '../src/runtime/node-message.ts';

const ENCODED_MESSAGE = Buffer.from('\0\0\0\x0a{"a":"é"}onetwo');

test('the message encoding is compatible with earlier versions', () => {
  expect(Buffer.concat(encodeNodeMessage({ a: 'é' }, [Buffer.from('one'), Buffer.from('two')]))).toEqual(
    ENCODED_MESSAGE,
  );
  expect(decodeNodeMessage(ENCODED_MESSAGE)).toEqual({ json: { a: 'é' }, data: Buffer.from('onetwo') });
});

test('a message truncated inside its JSON is rejected', () => {
  for (let length = 0; length < 14; length++)
    expect(() => decodeNodeMessage(ENCODED_MESSAGE.subarray(0, length))).toThrow(
      expect.objectContaining({ code: 'INVALID_ARGUMENT' }),
    );
});

test('values are revived as by JSON.parse', () => {
  const text = '{"a":[1,{"b":2,"gone":0},null],"__proto__":{"c":3}}';
  const revive = (value) => (value === 0 ? undefined : [value]);
  const { json } = decodeNodeMessage(Buffer.concat(encodeNodeMessage(JSON.parse(text))), revive);
  expect(JSON.stringify(json)).toBe(JSON.stringify(JSON.parse(text, (_, value) => revive(value))));
});
