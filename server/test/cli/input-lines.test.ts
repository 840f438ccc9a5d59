import { expect, test } from 'vitest';
import { lineGroups } from '../../src/features/records/cli/input-lines.ts';

async function linesOf(chunks) {
  const lines = [];
  for await (const group of lineGroups(chunks)) lines.push(...group.map((line) => line.toString('latin1')));
  return lines;
}

test.each([
  ['no input', '', []],
  ['one byte', 'a', ['a']],
  ['empty lines', '\n\r\na\n', ['', '', 'a']],
  ['Windows-1252', 'Z\xfcrich\r\n21\xb0C', ['Z\xfcrich', '21\xb0C']],
  ['a truncated UTF-8 character', 'a\nb\xc3', ['a', 'b\xc3']],
  ['a UTF-8 byte-order mark', '\xef\xbb\xbfa\rb\n', ['\xef\xbb\xbfa\rb']],
])('%s is split into unchanged lines, wherever the chunks end', async (_, input, lines) => {
  const bytes = Buffer.from(input, 'latin1');
  for (let cut = 0; cut <= bytes.length; cut++)
    expect(await linesOf([bytes.subarray(0, cut), bytes.subarray(cut)])).toEqual(lines);
});

test('many lines are sent in bounded groups', async () => {
  const sizes = [];
  for await (const group of lineGroups([Buffer.from('a\n'.repeat(1001))])) sizes.push(group.length);
  expect(sizes).toEqual([500, 500, 1]);
});
