import { describe, expect, test } from 'vitest';
import { StringCache } from '../src/mqtt/message/string-cache.ts';

describe('cached strings', () => {
  test('are found by their bytes until another string evicts them', () => {
    const known = new StringCache();
    const bytes = Buffer.from('..a/ü..');
    known.add('a/ü', bytes, 2, 6);
    bytes.fill(0); // simulates reuse of a socket buffer
    expect(known.find(Buffer.from('a/ü'))).toBe('a/ü');
    expect(known.find(Buffer.from('a/u'))).toBeUndefined();
    for (let at = 0; at < 10_000; at++) known.add(`${at}`, Buffer.from(`${at}`));
    const found = Array.from({ length: 10_000 }, (_, at) => known.find(Buffer.from(`${at}`)));
    expect(found.filter((text, at) => text !== undefined && text !== `${at}`)).toEqual([]);
    expect(found.filter((text) => text !== undefined).length).toBeGreaterThan(500);
  });
});
