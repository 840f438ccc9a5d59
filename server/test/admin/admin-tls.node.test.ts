import { promises as dns } from 'node:dns';
import { once } from 'node:events';
import { copyFile } from 'node:fs/promises';
import { connect, isIP } from 'node:net';
import { networkInterfaces } from 'node:os';
import { join } from 'node:path';
import { connect as connectTls } from 'node:tls';
import { fileURLToPath } from 'node:url';
import { systemClock } from '@robustmq/core';
import { expect, onTestFinished, test, vi } from 'vitest';
import { inFolder, portOf, withNode } from '../support/node-fixture.ts';

const pem = (name) => fileURLToPath(new URL(`../../../test/support/certificates/${name}.pem`, import.meta.url));

async function serialAt(host, port) {
  const socket = connectTls({ host, port, rejectUnauthorized: false });
  await once(socket, 'secureConnect');
  const { serialNumber } = socket.getPeerCertificate();
  socket.destroy();
  return serialNumber;
}

test('a connection that never begins its handshake does not delay shutdown', async () => {
  const tls = { certificate: pem('server'), key: pem('server-key') };
  const { closed } = await withNode({ sets: [`admin.tls=${JSON.stringify(tls)}`] }, async (node) => {
    const port = portOf(node, 'admin-tls');
    const silent = connect(port, '127.0.0.1').on('error', () => {});
    await once(silent, 'connect');
    await serialAt('127.0.0.1', port); // ensures that the earlier connection has been accepted
    return { closed: new Promise((resolve) => silent.once('close', () => resolve('closed'))) };
  });
  expect(await closed).toBe('closed');
});

test('each address of localhost gets a renewed certificate', () =>
  inFolder(async (folder) => {
    const addresses = Object.values(networkInterfaces()).flatMap((list) => list.map(({ address }) => address));
    // macOS has no 127.0.0.2, and many Linux containers have no IPv6
    const hosts = ['127.0.0.1', addresses.includes('::1') ? '::1' : '127.0.0.2'];
    const lookup = vi
      .spyOn(dns, 'lookup')
      .mockResolvedValue(hosts.map((address) => ({ address, family: isIP(address) })));
    onTestFinished(() => lookup.mockRestore());
    const tls = { certificate: join(folder, 'c.pem'), key: join(folder, 'k.pem') };
    const install = (name) =>
      Promise.all([copyFile(pem(name), tls.certificate), copyFile(pem(`${name}-key`), tls.key)]);
    await install('server');
    // certificate files are normally polled every ten seconds
    const timer = (ms, run) => systemClock.timer(run.name === 'poll' ? 50 : ms, run);
    const clock = { ...systemClock, timer };
    const sets = ['admin.host=localhost', `admin.tls=${JSON.stringify(tls)}`];
    await withNode({ sets, world: { clock } }, async (node) => {
      const serials = () => Promise.all(hosts.map((host) => serialAt(host, portOf(node, 'admin-tls'))));
      const [first] = await serials();
      await install('renewed');
      await expect.poll(serials, { timeout: 20_000 }).not.toContain(first);
    });
  }));
