// How the samples here were made, in a checkout of 015ad3f6. For a later release copy the folder first: this one never changes.
//   node_modules/.bin/node FOLDER/write.mjs single|cluster
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { RUNS_OUT_MS, write } from './contents.mjs';
import { eventually, HERE, metaPort, Node, PASSWORDS, run, WORK } from './nodes.mjs';

const FIRST_START = ['--set', `access.adminPassword=${PASSWORDS.admin}`];
const pack = (name, ...paths) =>
  run(
    'tar',
    ['-cSJf', join(HERE, `${name}.tar.xz`), '--owner=0', '--group=0', '--numeric-owner', '-C', WORK, ...paths],
    { timeout: 0 },
  );
// clients lose their node in the middle of their work
process.on('unhandledRejection', () => {});

async function single() {
  const node = await new Node('single').start(...FIRST_START);
  const expected = await write(node);
  await node.http('POST', '/api/v1/snapshots', { name: 'sample' });
  await node.kill();
  await pack('single', 'single/data');
  await pack('snapshot', 'single/snapshots');
  return expected;
}

async function cluster() {
  writeFileSync(join(WORK, 'token'), 'the-token-of-a-sample-and-of-nothing-else\n');
  const token = ['--token-file', '../../token'];
  const nodes = [1, 2, 3].map((id) => new Node(`cluster/${id}`, id));
  await nodes[0].start('--cluster', 'init', ...token, ...FIRST_START);
  await Promise.all(nodes.slice(1).map((node) => node.start('--join', `127.0.0.1:${metaPort(1)}`, ...token)));
  // until nothing lies on the first node alone, and new nodes get shards
  await sleep(65_000);
  await eventually(() => nodes[0].http('POST', '/api/v1/cluster/balance', {}));
  const expected = await write(nodes[1]);
  console.log(JSON.stringify(await nodes[0].http('GET', '/api/v1/cluster')));
  await Promise.all(nodes.map((node) => node.kill()));
  await pack('cluster', ...nodes.map(({ id }) => `cluster/${id}/data`));
  return expected;
}

const name = process.argv[2];
writeFileSync(join(HERE, `${name}.json`), JSON.stringify(await { single, cluster }[name](), null, 1));
await run('xz', ['-f', join(HERE, `${name}.json`)]);
console.log(`Written. The check passes from ${RUNS_OUT_MS / 1000} s after the kill on.`);
process.exit(0);
