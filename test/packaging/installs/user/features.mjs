// Uses the features that find a file or a library at run time, which bundling could break.
import assert from 'node:assert/strict';
import { execSync } from 'node:child_process';
import { globSync, mkdirSync, writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { withNode } from './with-node.mjs';

const SCHEMAS = {
  'a.avsc': '"string"',
  'a.json': '{"$schema":"http://json-schema.org/draft-04/schema#","type":"number","multipleOf":2}',
  'a.proto': 'syntax = "proto3"; message A {}',
};

const manifest = { name: 'robust-engine-third', version: '1.0.0', type: 'module', exports: './engine.js' };
mkdirSync('third');
writeFileSync('third/package.json', JSON.stringify({ ...manifest, peerDependencies: { '@robustmq/core': '^0.1.0' } }));
writeFileSync(
  'third/engine.js',
  `import { defineEngine } from '@robustmq/core/engine';
  import memory from '@robustmq/engine-memory';
  export default defineEngine({ ...memory, name: 'third' });`,
);
execSync('npm pack --silent ./third && npm install --ignore-scripts ./robust-engine-third-1.0.0.tgz');
// outside the project, so that the engine must be found from the server's own folder
writeFileSync('../robust.yaml', 'engines: { mine: { use: third } }');

const sets = ['brokers.amqp.port=0', 'brokers.rocketmq.port=0'];
await withNode({ data: 'features', flags: ['-c', '../robust.yaml'], sets }, async ({ admin, run, read }) => {
  await run('topic', 'create', 'third', '--engine', 'mine');
  await run('pub', 'third', 'hello');
  assert.equal(await read('third'), 'hello\n');
  await run('later', 'add', 'third', 'daily', '--cron', '30 8 * * *');
  for (const path of ['metrics', 'openapi.json', 'dashboard/app.ts'])
    assert.equal((await fetch(`${admin}/${path}`)).status, 200, path);
  const headers = { authorization: `Basic ${btoa('guest:guest')}` };
  const exchanges = await fetch(`${admin}/api/exchanges?use_regex=true&name=fan.*t&columns=name`, { headers });
  assert.deepEqual(await exchanges.json(), [{ name: 'amq.fanout' }]);

  for (const [file, schema] of Object.entries(SCHEMAS)) {
    writeFileSync(file, schema);
    assert.match(await run('schema', 'add', file, file), /^Version 1/);
  }
  await run('topic', 'create', 'even', '--value-schema', 'a.json', '--table-every', '1s');
  await assert.rejects(run('pub', 'even', '3'), /multiple of 2/);
  await run('pub', 'even', '4');
  const deadline = AbortSignal.timeout(120_000);
  while (globSync('features/tables/**/*.parquet').length === 0) await sleep(100, undefined, { signal: deadline });
});

// Raft runs in a thread, from a WebAssembly file
writeFileSync('token', 'a-token-for-this-test-cluster-only');
const flags = ['--cluster', 'init', '--token-file', 'token'];
await withNode({ flags, sets: [`meta.port=${process.env.META_PORT}`] }, async ({ run, read }) => {
  await run('topic', 'create', 'topic', '--engine', 'local');
  await run('pub', 'topic', 'hello');
  assert.equal(await read('topic'), 'hello\n');
});
console.log('ok');
