import { execFile } from 'node:child_process';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { inFolder, urlOf, withNode } from '../support/node-fixture.ts';

const CLI = join(import.meta.dirname, '../../src/cli.ts');

/** Writes the URL of every file that the process has loaded to `loaded.txt`. */
const RECORDER = `
import { writeFileSync } from 'node:fs';
import { registerHooks } from 'node:module';
const urls = new Set();
registerHooks({
  load(url, context, next) {
    if (url.startsWith('file:')) urls.add(url);
    return next(url, context);
  },
});
process.on('exit', () => writeFileSync('loaded.txt', [...urls].join('\\n')));
`;

// one import of a package's index, such as `@robustmq/core`, would add hundreds of modules
test('commands that only call the Admin API load few modules and no library', async () => {
  await withNode({}, async (node) => {
    for (const line of ['topic ls', 'status', 'group ls', 'user ls', 'pub greetings hello', 'cluster status --help']) {
      const loaded = await modulesLoadedBy([...line.split(' '), '--admin', urlOf(node)]);
      expect(loaded, line).toContainEqual(expect.stringMatching(/\/cli\/admin-client\.ts$/));
      expect(loaded.length, `${line} loads:\n${loaded.join('\n')}`).toBeLessThanOrEqual(40);
      expect(
        loaded.filter((url) => !url.endsWith('.ts')),
        line,
      ).toEqual([]);
    }
  });
});

function modulesLoadedBy(words: readonly string[]): Promise<string[]> {
  return inFolder(async (cwd) => {
    await writeFile(join(cwd, 'recorder.mjs'), RECORDER);
    await promisify(execFile)(process.execPath, ['--import', './recorder.mjs', CLI, ...words], { cwd });
    return (await readFile(join(cwd, 'loaded.txt'), 'utf8')).split('\n');
  });
}
