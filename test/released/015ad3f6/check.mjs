// See README.md.
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { holds } from './contents.mjs';
import { eventually, HERE, Node, run, WORK } from './nodes.mjs';

const expected = async (name) =>
  JSON.parse(await run('xz', ['-dc', join(HERE, `${name}.json.xz`)], { encoding: 'utf8' }));
const unpack = (name, to = WORK, ...flags) =>
  run('tar', ['xf', join(HERE, `${name}.tar.xz`), '-C', to, ...flags], { timeout: 60_000 });
let [passed, failed] = [0, 0];
// clients lose their node at the end of each sample
process.on('unhandledRejection', () => {});

const PARTS = {
  async single(promise) {
    const node = new Node('single');
    await opens([node], await expected('single'), promise, () => unpack('single'));
  },
  async cluster(promise) {
    const nodes = [1, 2, 3].map((id) => new Node(`cluster/${id}`, id));
    await opens(nodes, await expected('cluster'), promise, () => unpack('cluster'));
  },
  async snapshot(promise) {
    const node = Object.assign(new Node('restored'), { isRestored: true });
    await opens([node], await expected('single'), promise, async () => {
      await unpack('snapshot', node.home, '--strip-components=1');
      await node.cli('snapshot', 'verify', 'sample', '--dir', 'snapshots');
      await node.cli('snapshot', 'restore', 'sample', '-c', 'robust.yaml');
    });
  },
};

async function opens(nodes, contents, promise, prepare) {
  const start = async () => {
    await prepare();
    await Promise.all(nodes.map((node) => node.start()));
    await eventually(() => Promise.all(nodes.map((node) => node.http('GET', '/readyz'))), 90_000);
  };
  if (await promise('opens, and is ready', start, 400_000)) {
    await holds(nodes.at(-1), contents, promise);
    await promise('is still ready after all was read', () =>
      eventually(() => Promise.all(nodes.map((node) => node.http('GET', '/readyz'))), 10_000),
    );
  }
  await Promise.all(nodes.map((node) => node.kill()));
}

for (const part of process.argv.length > 2 ? process.argv.slice(2) : Object.keys(PARTS))
  await PARTS[part](async (name, check, ms = 120_000) => {
    const began = performance.now();
    try {
      await Promise.race([
        check(),
        sleep(ms, undefined, { ref: false }).then(() => assert.fail(`no end after ${ms / 1000} s`)),
      ]);
      if (process.env.VERBOSE) console.log(`ok     ${part}: ${name} (${Math.round(performance.now() - began)} ms)`);
      passed++;
      return true;
    } catch (error) {
      console.log(
        `not ok ${part}: ${name}\n${`${error.message}`
          .split('\n')
          .slice(0, 24)
          .map((line) => `       ${line.slice(0, 400)}`)
          .join('\n')}`,
      );
      failed++;
      return false;
    }
  });
console.log(`${passed} passed, ${failed} failed`);
process.exit(failed === 0 ? 0 : 1);
