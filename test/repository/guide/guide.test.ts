/**
 * Follows docs/guide in a folder that looks like a clone. Each `sh` block is typed into the terminal that its comment
 * names, or else the second. A `text` block has lines that the block before it must print. No other block is allowed.
 */
import { mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { codeBlocksIn } from '../../support/manual-section.ts';
import { ROOT } from '../../support/root.ts';
import { until } from '../../support/wait.ts';
import { Terminal } from './terminal.ts';

const GUIDE = join(ROOT, 'docs/guide');
const STARTED = /^Try:$/m;

let clone: string;
let first: Terminal;
let second: Terminal;
beforeAll(async () => {
  clone = mkdtempSync(join(tmpdir(), 'robust-guide-'));
  for (const name of ['bin', 'node_modules']) symlinkSync(join(ROOT, name), join(clone, name));
  first = await Terminal.open(clone);
  second = await Terminal.open(clone, first);
});
afterAll(async () => {
  await Promise.all([first?.close(), second?.close()]);
  rmSync(clone, { recursive: true });
});

test.each(readdirSync(GUIDE).toSorted())('%s works as typed', async (name) => {
  const page = readFileSync(join(GUIDE, name), 'utf8');
  const blocks = codeBlocksIn(page);
  expect(blocks.map(({ language }) => `${language} `).join('')).toMatch(/^(sh (text )?)+$/);
  expect(page.match(/```|~~~/g), 'a block that would not run').toHaveLength(2 * blocks.length);
  const prose = page.split(/^```[\s\S]*?^```$/m);
  expect(prose.join(''), 'an indented block').not.toMatch(/^( {4}|\t)/m);

  for (const [index, { language, text }] of blocks.entries()) {
    if (language === 'text') continue;
    const shown = blocks[index + 1]?.language === 'text' ? blocks[index + 1].text : '';
    const attempt = async (): Promise<true> => {
      const { output, status = 0 } = await type(text);
      const transcript = `${text}\n${output}`;
      expect(status !== 0, transcript).toBe(prose[index].trimEnd().endsWith('fails:'));
      expectOutput(output, shown, transcript);
      return true;
    };
    await (prose[index].includes('Repeat this command until') ? until(text, attempt) : attempt());
  }
});

async function type(commands: string): ReturnType<Terminal['type']> {
  if (commands.startsWith('# both terminals')) expect(await first.type(commands)).toMatchObject({ status: 0 });
  if (commands.startsWith('# first terminal, after Ctrl-C'))
    expect(await first.interrupt()).toMatchObject({ status: 0 });
  return commands.startsWith('# first terminal') ? first.type(commands, STARTED) : second.type(commands);
}

/** Text without `...` is the whole output. Otherwise each of its lines must match a different line of the output. */
function expectOutput(output: string, shown: string, transcript: string): void {
  if (shown === '') return;
  const lines = linesOf(output);
  if (!shown.includes('...')) expect(lines, transcript).toEqual(linesOf(shown));
  for (const line of linesOf(shown)) {
    const parts = line.split(/ ?\.\.\. ?/).map((part) => RegExp.escape(part));
    const found = lines.findIndex((printed) => new RegExp(`^${parts.join('.*')}$`).test(printed));
    expect(found, `"${line}" is missing after ${transcript}`).not.toBe(-1);
    lines.splice(found, 1);
  }
}

function linesOf(text: string): string[] {
  return text
    .replaceAll(/ +/g, ' ')
    .trim()
    .split(/ ?\n ?/);
}
