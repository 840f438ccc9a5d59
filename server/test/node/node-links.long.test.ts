import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { copyFileSync } from 'node:fs';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { connect } from 'node:tls';
import { noopMetrics, silentLogger, systemClock, systemRandom } from '@robustmq/core';
import { expect, onTestFinished, test } from 'vitest';
import { tlsOf } from '../../../meta/test/raft/real-nodes.ts';
import { freePort } from '../../../test/support/free-port.ts';
import { openLinks } from '../../src/node/node-links.ts';
import { openMeta } from '../../src/node/open-meta.ts';
import { configIn, inFolder } from '../support/node-fixture.ts';

const WORLD = { clock: systemClock, random: systemRandom, logger: silentLogger, metrics: noopMetrics };

test('a recovered copy cannot call the original cluster, but a release that sends no incarnation can', () =>
  inFolder(async (folder) => {
    const [original, recovered] = [join(folder, 'original'), join(folder, 'recovered')];
    for (const file of [original, recovered]) await writeFile(file, `the token in ${file}`);
    const one = await start(1, { tokenFile: original });
    expect(await call(await start(2, { tokenFile: original }), one)).toBe('served');
    expect(await call(await start(2, {}), one)).toBe('served');
    await expect(call(await start(2, { tokenFile: recovered }), one)).rejects.toThrow(
      /incarnation.*Stop the recovered/,
    );
    await expect.poll(() => one.refused.list()).toMatchObject([{ node: 2 }]);
  }));

test.each([
  ['cluster.port', openClusterPort],
  ['meta.port', openMetaPort],
])('%s uses a certificate that is renewed while it opens', (_, open) =>
  inFolder(async (folder) => {
    const tls = { certificate: join(folder, 'cert'), key: join(folder, 'key'), clientAuthorities: pem('authority') };
    const install = (name) => {
      copyFileSync(pem(name), tls.certificate);
      copyFileSync(pem(`${name}-key`), tls.key);
    };
    install('server');
    const { port, close } = await open(tls, () => install('renewed'), folder);
    try {
      const { fingerprint } = new X509Certificate(tlsOf('renewed', 'authority').cert);
      await expect.poll(() => fingerprintAt(port), { timeout: 20_000, interval: 500 }).toBe(fingerprint);
    } finally {
      await close();
    }
  }),
);

async function openClusterPort(tls, meanwhile) {
  const opening = start(1, {}, tls);
  meanwhile();
  const { listener, close } = await opening;
  return { port: listener.port, close };
}

async function openMetaPort(tls, meanwhile, folder) {
  const port = await freePort();
  const config = await configIn(folder, [`meta.port=${port}`]);
  const data = { metaDir: join(folder, 'meta'), raftDir: join(folder, 'raft') };
  await mkdir(data.metaDir);
  const opening = openMeta({ ...config, cluster: { tls } }, { ...WORLD, data, begin: { kind: 'init' } });
  meanwhile();
  return { port, close: (await opening).close };
}

function pem(name) {
  return join(import.meta.dirname, `../../../test/support/certificates/${name}.pem`);
}

async function fingerprintAt(port) {
  const socket = connect({ ...tlsOf('server', 'authority'), host: '127.0.0.1', port });
  await once(socket, 'secureConnect');
  const { fingerprint } = socket.getPeerCertificate();
  socket.destroy();
  return fingerprint;
}

async function start(id, world, tls?) {
  const links = await openLinks(
    { cluster: { host: '127.0.0.1', port: 0, tls }, node: {} },
    { ...WORLD, node: { id, clusterId: 'c' }, secret: 's', isRunning: () => true, ...world },
  );
  onTestFinished(() => links.close());
  links.nodes.serve('test', async () => Buffer.from('served'));
  return links;
}

async function call(from, to) {
  return Buffer.from(await from.nodes.callAt(to.listener, 'test', [])).toString();
}
