import { TopicMapping } from '@robustmq/broker-common/internal/mqtt';
import { filterMatches } from '@robustmq/broker-common/internal/topics';
import { expect, test } from 'vitest';
import { hashPrefixes, prefixesOf } from '../../src/name-index/prefixes.ts';

const paths = (levels, depth) =>
  depth === 0 ? [] : [...levels, ...paths(levels, depth - 1).flatMap((path) => levels.map((one) => `${path}/${one}`))];
const T = { name: 't', internal: false };
const DEEP = 'a/a/a/a/a/a/a/a/a/é';

test.each(['{key}', 'a/{key}', '{key}/a', 'a{key}é/a', 'a/{key}/é/a', 'é/a{key}a'])(
  'with the template %s, every key that a filter matches has one of its prefixes',
  (template) => {
    const mapping = new TopicMapping([{ match: '#', topic: 't', template }], 'mqtt');
    const keys = [DEEP, ...paths(['a', 'é', ''], 3)];
    const named = keys.map((key) => [key, mapping.nameOf({ name: 't', internal: false }, key)]);
    let matches = 0;
    for (const filter of [DEEP, ...paths(['a', 'é', 'aé', '', '+'], 4)].flatMap((path) => [path, `${path}/#`])) {
      const prefixes = prefixesOf(mapping, T, [filter]);
      for (const [key, name] of prefixes === undefined ? [] : named) {
        if (name === undefined || !filterMatches(filter, name)) continue;
        const hashes = [];
        hashPrefixes(Buffer.from(key), prefixes.shapes, hashes);
        if (!hashes.some((hash) => prefixes.hashes.includes(hash))) expect.fail(`${filter} misses the key ${key}`);
        matches++;
      }
    }
    expect(matches).toBeGreaterThan(10);
  },
);

test('any key may match in a topic whose mapping gives all records its name', () => {
  const own = { match: 't', topic: 't' };
  expect(prefixesOf(new TopicMapping([own], 'mqtt'), T, ['t'])).toBeUndefined();
  expect(prefixesOf(new TopicMapping([own, { match: 'a/#', topic: 't' }], 'mqtt'), T, ['t'])).toBeDefined();
});

test('after a change of template, a filter has the prefixes of both', () => {
  const [before, mapping] = [undefined, 'a/{key}'].map(
    (template) => new TopicMapping([{ match: 'a/#', topic: 't', template }], 'mqtt'),
  );
  const [earlier, current] = [before, mapping].map((each) => prefixesOf(each, T, ['a/b']).hashes);
  mapping.setPeriods([{ rules: before.current, ends: { id: [10] } }]);
  expect(prefixesOf(mapping, { ...T, id: 'id' }, ['a/b']).hashes).toEqual([...earlier, ...current]);
  expect(prefixesOf(mapping, { ...T, id: 'newer' }, ['a/b']).hashes).toEqual(current);
});
