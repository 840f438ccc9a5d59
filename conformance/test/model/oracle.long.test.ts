import { encodeBatch } from '@robustmq/core';
import { expect, test } from 'vitest';
import { bodyOf } from '../../src/batches.ts';
import type { Call, Part } from '../../src/model/call.ts';
import { Oracle } from '../../src/model/oracle.ts';

/**
 * Sets up two appends: an acknowledged one at offset 0 with two single-record batches, and an in-flight one at offset
 * 2, returned as `open`.
 */
function oracleWithTwoAppends(): { oracle: Oracle; open: Call } {
  const oracle = new Oracle(0);
  oracle.acknowledged(oracle.called([part('a'), part('b')], 0), 0, 2);
  return { oracle, open: oracle.called([part('c')], 2) };
}

test('acknowledged appends must be readable, and in-flight ones may be', () => {
  const { oracle } = oracleWithTwoAppends();
  oracle.checkRead(0, 1000, read(0, 'a', 'b'), [2, 2]);
  oracle.checkRead(1, 1, read(1, 'b'), [2, 2]);
  oracle.checkRead(0, 1000, read(0, 'a', 'b', 'c'), [2, 3]);
  oracle.checkCommitted(3);
});

test.each([
  ['a batch that nobody appended', /never appended/, (oracle: Oracle) => checkReadOf(oracle, 0, 'a', 'x')],
  ['a batch twice', /offset of append 0/, (oracle: Oracle) => checkReadOf(oracle, 0, 'a', 'a')],
  ['a batch at another offset', /offset of append 0/, (oracle: Oracle) => checkReadOf(oracle, 0, 'b')],
  ['an empty read although a batch exists', /gives nothing/, (oracle: Oracle) => checkReadOf(oracle, 0)],
  [
    'more than is committed',
    /committed is 2/,
    (oracle: Oracle) => oracle.checkRead(0, 1000, read(0, 'a', 'b', 'c'), [2, 2]),
  ],
  ['more than was asked for', /asked for/, (oracle: Oracle) => oracle.checkRead(0, 80, read(0, 'a', 'b'), [2, 2])],
  [
    'an end inside an append',
    /not where an append ends/,
    (oracle: Oracle) => {
      oracle.called([part('d'), part('e')], 3);
      oracle.cut(4);
    },
  ],
  ['committed below what was acknowledged', /acknowledged up to 2/, (oracle: Oracle) => oracle.checkCommitted(1)],
  [
    'an append that was cut off by a recovery',
    /known not to be applied/,
    (oracle: Oracle) => {
      oracle.cut(2);
      checkReadOf(oracle, 2, 'c');
    },
  ],
] as const)('%s is rejected', (_, message, wrong) => {
  expect(() => wrong(oracleWithTwoAppends().oracle)).toThrow(message);
});

test('an append that failed with outcome none must be absent, and so must later ones', () => {
  const { oracle, open } = oracleWithTwoAppends();
  const laterAppend = oracle.called([part('d')], 3);
  oracle.failed(open, 'none', true);
  expect(oracle.next).toBe(2);
  expect(() => oracle.acknowledged(laterAppend, 3, 4)).toThrow(/known not to be applied/);
  expect(() => checkReadOf(oracle, 2, 'c')).toThrow(/known not to be applied/);
});

test('an append with an unknown outcome may be present, and recovery decides', () => {
  for (const [end, message] of [
    [3, /failed with outcome none but was stored/],
    [2, undefined],
  ] as const) {
    const { oracle, open } = oracleWithTwoAppends();
    oracle.failed(open, 'unknown', false);
    expect(oracle.hasUnknownOutcomes).toBe(true);
    oracle.cut(end);
    const late = () => oracle.failed(open, 'none', false);
    if (message === undefined) late();
    else expect(late).toThrow(message);
  }
});

test('appends are acknowledged in the order of their calls', () => {
  const { oracle } = oracleWithTwoAppends();
  expect(() => oracle.acknowledged(oracle.called([part('d')], 3), 3, 4)).toThrow(/acknowledged before append 1/);
});

function checkReadOf(oracle: Oracle, from: number, ...names: readonly string[]): void {
  oracle.checkRead(from, 1000, read(from, ...names), [3, 3]);
}

function read(base: number, ...names: readonly string[]): { readonly bytes: Uint8Array; readonly next: number } {
  return { bytes: Buffer.concat(names.map((name, i) => batch(name, base + i))), next: base + names.length };
}

function part(name: string): Part {
  return { body: bodyOf(batch(name, 0)), records: 1, time: 0 };
}

function batch(name: string, baseOffset: number): Uint8Array {
  return encodeBatch([{ key: Buffer.from(name), value: null, timestamp: 0 }], { baseOffset });
}
