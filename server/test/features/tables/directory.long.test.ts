import { execFileSync } from 'node:child_process';
import { chmod, readdir, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { systemClock, systemRandom } from '@robustmq/core';
import { expect, test } from 'vitest';
import { TableDirectory } from '../../../src/features/tables/table-directory.ts';
import { inFolder } from '../../support/node-fixture.ts';

const BYTES = Buffer.from('1');
const directoryAt = (root, clock = systemClock) => new TableDirectory(root, { clock, random: systemRandom });

test('deletes remove empty folders without failing the puts of another node', () =>
  inFolder(async (root) => {
    const churn = async (name) => {
      const directory = directoryAt(root);
      for (let round = 0; round < 100; round++) {
        await directory.put(name, BYTES);
        expect(await directory.get(name, 10)).toEqual(BYTES);
        await directory.delete(name);
      }
    };
    await Promise.all([churn('t/data/day/a'), churn('t/data/day/b')]);
    expect(await readdir(root)).toEqual([]);
  }));

test.each([
  ['700', '700', '600'],
  ['755', '750', '640'],
  ['2770', '2770', '660'],
])('in a directory with mode %s, folders get %s and files %s', (mode, folder, file) =>
  inFolder(async (root) => {
    await chmod(root, mode);
    await directoryAt(root).put('t/data/a', BYTES);
    const modeOf = async (name) => ((await stat(join(root, name))).mode & 0o7777).toString(8);
    expect(await Promise.all(['t', 't/data', 't/data/a'].map(modeOf))).toEqual([folder, folder, file]);
  }),
);

test('calls to a hung directory time out, and those that were waiting never run', () =>
  inFolder(async (root) => {
    // opening a named pipe blocks until it has a writer
    const pipes = ['a', 'b'];
    execFileSync('mkfifo', pipes, { cwd: root });
    const timeouts = [];
    const timer = (_ms, fire) => {
      timeouts.push(fire);
      return { cancel: () => {} };
    };
    const directory = directoryAt(root, { timer });
    const calls = Promise.allSettled([...pipes.map((pipe) => directory.get(pipe, 1)), directory.put('late', BYTES)]);
    for (const fire of timeouts) fire();
    const results = await calls;
    for (const pipe of pipes) await writeFile(join(root, pipe), '');
    for (const { reason } of results) expect(reason.message).toContain('has not responded');
    await directory.put('next', BYTES);
    expect((await directory.list('')).sort()).toEqual(['a', 'b', 'next']);
  }));
