import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { systemClock } from '@robustmq/core';
import { expect, test } from 'vitest';
import { inFolder, urlOf, withNode } from '../support/node-fixture.ts';

const pem = (name: string) => join(import.meta.dirname, `../../../test/support/certificates/${name}.pem`);

test('/readyz warns about an expired certificate in the chain, and when the last trusted CA has expired, until the files are renewed', () =>
  inFolder(async (folder) => {
    const tls = { certificate: join(folder, 'chain'), key: pem('server-key'), clientAuthorities: join(folder, 'ca') };
    const write = async (file: string, ...names: string[]) =>
      writeFile(file, await Promise.all(names.map((name) => readFile(pem(name)))));
    await write(tls.certificate, 'server', 'expired');
    await write(tls.clientAuthorities, 'expired-authority');
    const polls = [];
    const timer = (ms, run) => systemClock.timer(ms, run.name === 'poll' && polls.push(run) ? () => {} : run);
    const clock = { ...systemClock, timer };
    const sets = [`brokers.mqtt.listeners=${JSON.stringify([{ port: 0 }, { port: 0, tls }])}`];
    await withNode({ sets, world: { clock } }, async (node) => {
      const readyz = async () => (await fetch(`${urlOf(node)}/readyz`)).text();
      const warning = 'warning: CERTIFICATE_EXPIRES brokers.mqtt.listeners.1.tls:';
      expect((await readyz()).trim().split('\n')).toEqual([
        'ok',
        expect.stringContaining(`${warning} a certificate in ${tls.certificate} expired`),
        expect.stringContaining(`${warning} the last authority in ${tls.clientAuthorities} expired`),
      ]);
      await write(tls.certificate, 'server');
      await write(tls.clientAuthorities, 'expired-authority', 'authority');
      for (const poll of polls.splice(0)) poll();
      expect(await readyz()).toBe('ok\n');
    });
  }));
