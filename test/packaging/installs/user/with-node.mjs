import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { promisify } from 'node:util';

export const FREE_PORTS = ['admin.port=0', 'brokers.mqtt.port=0', 'brokers.kafka.port=0'];

/** Starts a node from the command line, calls `use`, and expects a clean stop. */
export async function withNode(options, use) {
  const {
    command = ['node_modules/.bin/robust-server'],
    start = [...command, 'start'],
    sets = [],
    flags = [],
  } = options;
  const { data = mkdtempSync('data-') } = options;
  const args = ['--json', '--data', data, ...flags, ...[...FREE_PORTS, ...sets].flatMap((set) => ['--set', set])];
  const server = spawn(start[0], [...start.slice(1), ...args], { stdio: ['ignore', 'pipe', 'inherit'] });
  const exited = once(server, 'exit');
  const [line] = await Promise.race([once(createInterface({ input: server.stdout }), 'line'), exited]);
  assert.equal(typeof line, 'string', 'the node did not start');
  const { pid, listeners } = JSON.parse(line);
  const admin = `http://127.0.0.1:${listeners.find(({ protocol }) => protocol === 'admin').port}`;
  const run = async (...words) =>
    (await promisify(execFile)(command[0], [...command.slice(1), ...words, '--admin', admin])).stdout;
  const read = (topic) => run('sub', topic, '--from', 'start', '--no-follow');
  try {
    await use({ admin, run, read });
  } finally {
    process.kill(pid, 'SIGTERM');
  }
  assert.deepEqual(await exited, [0, null]);
}
