// Tests both ways to recover with the packed server: a snapshot is restored from a bucket, and a copy of the data
// directory takes the bucket over. The snapshots use the `minio` client, which the packed S3 engine bundles.
import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, writeFileSync } from 'node:fs';
import { createInterface } from 'node:readline';

const BIN = 'node_modules/.bin/robust-server';
const store = { use: 's3', ...JSON.parse(process.env.ROBUST_TEST_BUCKET) };

await restore();
await takeOver();

async function restore() {
  const config = configure('restore', {
    engines: { vault: { ...store, prefix: 'restore', client: 'minio' } },
    snapshots: { engine: 'vault' },
  });
  await withNode([...config, '--data', 'lost'], (run) => {
    run('pub', 'orders', 'saved');
    run('snapshot', 'create', 'first');
  });
  execFileSync(BIN, ['snapshot', 'verify', 'first', ...config, '--data', 'restored']);
  execFileSync(BIN, ['snapshot', 'restore', '--latest', '--old-cluster-is-gone', ...config, '--data', 'restored']);
  await withNode([...config, '--data', 'restored'], (run) => {
    run('pub', 'orders', 'new');
    assert.equal(run('sub', 'orders', '--from', 'start', '--no-follow'), 'saved\nnew\n');
  });
}

async function takeOver() {
  const config = configure('takeover', {
    engines: { lake: { ...store, prefix: 'takeover' } },
    topics: [{ match: 'audit', engine: 'lake' }],
  });
  await withNode([...config, '--data', 'original'], (run) => run('pub', 'audit', 'before the copy'));
  cpSync('original', 'copy', { recursive: true });
  await withNode([...config, '--data', 'original'], (run) => run('pub', 'audit', 'after the copy'));
  const takeOver = ['--set', `node.takeOverStoresBefore=${new Date().toISOString()}`];
  await withNode([...config, '--data', 'copy', ...takeOver], (run) => {
    run('pub', 'audit', 'new');
    assert.equal(run('sub', 'audit', '--from', 'start', '--no-follow'), 'before the copy\nafter the copy\nnew\n');
  });
}

function configure(name, settings) {
  const ports = { admin: { port: 0 }, brokers: { mqtt: { port: 0 }, kafka: { port: 0 } } };
  writeFileSync(`${name}.json`, JSON.stringify({ ...ports, ...settings }));
  return ['-c', `${name}.json`];
}

async function withNode(flags, work) {
  const server = spawn(BIN, ['start', ...flags, '--json'], { stdio: ['ignore', 'pipe', 'inherit'] });
  const exited = once(server, 'exit');
  try {
    const started = once(createInterface({ input: server.stdout }), 'line');
    const [line] = await Promise.race([started, exited.then(([code]) => assert.fail(`the server ended with ${code}`))]);
    const admin = `http://127.0.0.1:${JSON.parse(line).listeners.find(({ protocol }) => protocol === 'admin').port}`;
    work((...words) => execFileSync(BIN, [...words, '--admin', admin], { encoding: 'utf8' }));
  } finally {
    server.kill('SIGTERM');
  }
  assert.equal((await exited)[0], 0);
}
