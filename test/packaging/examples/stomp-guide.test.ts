import { exec, spawn } from 'node:child_process';
import { once } from 'node:events';
import { symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { EXAMPLE, ROOT } from '../../../server/test/protocols/stomp/stomp-client.ts';
import { inFolder } from '../../../server/test/support/node-fixture.ts';
import { freePorts } from '../../support/free-port.ts';
import { codeBlocksOf, onLoopback } from '../../support/manual-section.ts';

const PAGE = 'reference/plug-ins/writing-a-broker.md';
const run = promisify(exec);

test('the STOMP example compiles', async () => {
  const { code, stdout } = await run('npm run --silent check', { cwd: EXAMPLE }).catch((error) => error);
  expect(code, stdout).toBeUndefined();
});

test("the guide's commands work, on free ports", () =>
  inFolder(async (cwd) => {
    const [config, start, clients] = codeBlocksOf(PAGE, 'Run the example').map(({ text }) => text.trim());
    const [webSocket, kafka, admin] = await freePorts(3);
    for (const name of ['bin', 'examples', 'node_modules']) await symlink(join(ROOT, name), join(cwd, name));
    await writeFile(join(cwd, 'stomp.yaml'), config.replace('61613', '0').replace('61614', `${webSocket}`));
    const ports = `--set admin.port=${admin} --set brokers.kafka.port=${kafka} --set brokers.mqtt.port=0`;
    const server = spawn('sh', ['-c', `exec ${start} ${ports}`], { cwd, stdio: 'ignore' });
    const exit = once(server, 'exit');
    try {
      await expect
        .poll(async () => (await fetch(`http://127.0.0.1:${admin}/readyz`)).status, { interval: 100, timeout: 60_000 })
        .toBe(200);
      for (const line of onLoopback(clients, { 'localhost:61614': webSocket, 'localhost:9092': kafka }).split('\n'))
        expect((await run(`exec ${line}`, { cwd, timeout: 60_000 })).stdout).toBe('hello\n');
    } finally {
      server.kill();
      await exit;
    }
  }));
