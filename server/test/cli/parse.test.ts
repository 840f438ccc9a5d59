import { expect, it } from 'vitest';
import { parseArguments } from '../../src/cli/parse.ts';

const COMMAND = {
  name: 'pub',
  operands: '[VALUE]',
  flags: { key: { short: 'k', value: 'KEY' }, header: { value: 'NAME=TEXT', repeatable: true }, json: {} },
};

it.each([
  [['--key', 'a'], 'a'],
  [['--key=a=b'], 'a=b'],
  [['--key='], ''],
  [['-k', 'a'], 'a'],
  [['-k=a'], 'a'],
  [['--key', '-1'], '-1'],
  [['--key=--json'], '--json'],
  [['--key', '-x'], '-x'],
  [['--key', '--'], '--'],
])('%j gives the flag the value %j', (words, value) => {
  expect(parseArguments(COMMAND, words).flags.get('key')).toBe(value);
});

it.each([
  [['-'], '-'],
  [['--', '--help'], '--help'],
  [['--json', 'a'], 'a'],
])('%j has the operand %j', (words, operand) => {
  expect(parseArguments(COMMAND, words)).toMatchObject({ operands: [operand], help: false });
});

it.each(['--json', '--jsno', '--header=a=1', '-h'])('a flag without its value does not swallow %s', (word) => {
  expect(() => parseArguments(COMMAND, ['--key', word])).toThrow('--key needs a value, but another flag follows it');
});

it('a repeatable flag keeps its values in order', () => {
  expect(parseArguments(COMMAND, ['--header', 'a=1', '--header=b=2']).flags.all('header')).toEqual(['a=1', 'b=2']);
});

it('help is given even if the operands are wrong', () => {
  expect(parseArguments(COMMAND, ['a', 'b', '-h']).help).toBe(true);
});

it.each(['-key', '-json', '-help', '--keys'])('%s is refused as it was typed', (word) => {
  expect(() => parseArguments(COMMAND, [word, 'a'])).toThrow(`pub has no flag ${word}`);
});

it.each(['--k', '-5', '--constructor'])('%s resembles no flag, and is refused by its position', (word) => {
  expect(() => parseArguments(COMMAND, ['a', word])).toThrow('pub has no such flag (argument 3)');
});
