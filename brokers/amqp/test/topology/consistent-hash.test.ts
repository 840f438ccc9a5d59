import { expect, test } from 'vitest';
import { ConsistentHashRouter } from '../../src/topology/routers/consistent-hash.ts';

const KEYS = Array.from({ length: 20_000 }, (_, at) => `customer-${at}`);

function assign(weights, keys = KEYS) {
  const router = new ConsistentHashRouter((id) => (id === 'deleted' ? undefined : id));
  for (const [destination, weight] of Object.entries(weights)) router.add({ destination, routingKey: `${weight}` });
  return keys.map((key) => {
    const found = new Set();
    Array.from(router.match([key], new Map(), found));
    return [...found].join();
  });
}

const shareOf = (all, name) => all.filter((each) => each === name).length / all.length;

test('keys are spread in proportion to the weights', () => {
  const all = assign({ a: 1, b: 2, c: 7 });
  for (const [name, share] of Object.entries({ a: 0.1, b: 0.2, c: 0.7 }))
    expect(Math.abs(shareOf(all, name) - share)).toBeLessThan(0.01);
});

test('adding a queue moves only the keys that it takes', () => {
  const [before, after] = [assign({ a: 1, b: 1, c: 1 }), assign({ a: 1, b: 1, c: 1, d: 1 })];
  expect(new Set(after.filter((name, at) => name !== before[at]))).toEqual(new Set('d'));
  expect(Math.abs(shareOf(after, 'd') - 0.25)).toBeLessThan(0.01);
});

test('neither the order of the bindings nor a binding to a deleted queue matters', () => {
  expect(assign({ c: 3, deleted: 9, a: 1, b: 2 })).toEqual(assign({ a: 1, b: 2, c: 3 }));
});

test('the assignment is the same in every release', () => {
  expect(assign({ a: 1, b: 2, c: 3 }, KEYS.slice(0, 40)).join('')).toBe('cccbbccacbaaccaabccccbcabbcbcccccccbbcbc');
});
