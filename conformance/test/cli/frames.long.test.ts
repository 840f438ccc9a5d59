import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { describe, expect, it } from 'vitest';
import { ROOT } from '../../../test/support/root.ts';
import { relevantFrames } from '../../src/cli/frames.ts';
import { emptyFolder, modifiedEngineSource } from './engines.ts';
import { BIN, runNode } from './process.ts';

const THROWING_ENGINE = modifiedEngineSource('', '\nengine.list = async () => { throw new TypeError("oh"); };');

describe("a failure's stack frames", { timeout: 60_000 }, () => {
  it.each([
    [
      'an installed engine, given by package name',
      'node_modules/robust-engine-mine/dist/index.js',
      'robust-engine-mine',
    ],
    ['an engine in its own core/src folder', 'core/src/index.mjs', './core/src/index.mjs'],
    ['an engine in a folder whose name has a space', 'my engines/index.mjs', './my engines/index.mjs'],
  ])('are those of %s', async (_, file, module) => {
    await using folder = await emptyFolder('installed');
    const path = join(folder.dir, file);
    mkdirSync(join(path, '..'), { recursive: true });
    writeFileSync(path, THROWING_ENGINE);
    if (module === 'robust-engine-mine')
      writeFileSync(
        join(folder.dir, 'node_modules/robust-engine-mine/package.json'),
        '{ "name": "robust-engine-mine", "version": "1.0.0", "type": "module", "exports": "./dist/index.js" }',
      );
    const { stdout } = await runNode([BIN, module, '--only', '102', '--json'], { cwd: folder.dir });
    const [failure] = JSON.parse(stdout).failures;
    expect(failure.at[0]).toContain(`${file}:8:`);
    expect(failure.at.join('\n')).not.toMatch(/conformance\/|@robustmq\/core/);
  });

  it("are the engine's own if there are any, and otherwise those of its dependencies", () => {
    const engine = pathToFileURL(join(ROOT, 'engines/memory/src/index.ts')).href;
    const engineFrame = `    at open (${engine}:3:1)`;
    const dependencyFrame = `    at used (${ROOT}/engines/memory/node_modules/some-library/index.js:9:1)`;
    const suiteFrame = `    at check (${pathToFileURL(ROOT).href}/conformance/src/faults-io/every-step.ts:50:1)`;
    const errorOf = (...lines: string[]) =>
      Object.assign(new Error('oh'), { stack: ['Error: oh', ...lines].join('\n') });
    expect(relevantFrames(errorOf(dependencyFrame, suiteFrame, engineFrame), engine)).toEqual([
      `open (${ROOT}/engines/memory/src/index.ts:3:1)`,
    ]);
    expect(relevantFrames(errorOf(suiteFrame, dependencyFrame), engine)).toEqual([dependencyFrame.slice(7)]);
    // with no frame from the engine, show the suite's call, from any of its folders
    expect(relevantFrames(errorOf(suiteFrame), engine)).toEqual([
      `check (${ROOT}/conformance/src/faults-io/every-step.ts:50:1)`,
    ]);
  });
});
