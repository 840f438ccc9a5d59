// Tests the repository's root package, `robustmq`, after installation: first by importing it, then by running its
// command on the bundled Node.
import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { encodeBatch } from '@robustmq/core';
import { nodeConfig, startNode } from 'robustmq';
import * as core from 'robustmq/core';

assert.equal(core.encodeBatch, encodeBatch, 'two copies of core are installed');
const sets = ['admin.port=0', 'brokers.mqtt.port=0', 'brokers.kafka.port=0'];
const node = await startNode(await nodeConfig({ data: 'as-a-library', sets }));
assert.equal(node.listeners().length, 3);
assert.equal(node.status().commit ?? '', process.env.EXPECTED_COMMIT);
await node.stop();

const command = (...words) => ['npx', ['--no-install', 'robust-server', ...words]];
const flags = sets.flatMap((set) => ['--set', set]);
const server = spawn(...command('start', '--json', ...flags), { stdio: ['ignore', 'pipe', 'inherit'] });
const exited = once(server, 'exit');
const [line] = await Promise.race([once(createInterface({ input: server.stdout }), 'line'), exited]);
const { pid, listeners } = JSON.parse(line);
const admin = `http://127.0.0.1:${listeners.find(({ protocol }) => protocol === 'admin').port}`;
const run = (...words) => execFileSync(...command(...words, '--admin', admin), { encoding: 'utf8' });
run('pub', 'topic', 'hello');
assert.equal(run('sub', 'topic', '--from', 'start', '--no-follow'), 'hello\n');
process.kill(pid, 'SIGTERM');
assert.deepEqual(await exited, [0, null]);
