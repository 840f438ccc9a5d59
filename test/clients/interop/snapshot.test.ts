import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { systemClock, systemRandom } from '@robustmq/core';
import { expect, onTestFinished, test } from 'vitest';
import { Bucket } from '../../../engines/objects/test/support/bucket.ts';
import { HttpStore, type WireRequest } from '../../../engines/s3/test/support/http-store.ts';
import { command, inFolder } from '../../../server/test/support/node-fixture.ts';
import { Clients } from '../../support/clients.ts';
import { ServerProcess } from '../../support/server-process.ts';

const run = promisify(execFile);
const BIN = join(import.meta.dirname, '../../../bin/robust-server');
const numbers = (from: number, to: number): string[] => Array.from({ length: to - from }, (_, i) => `n${from + i}`);

test('kill -9 leaves no partial snapshot or restore; kcat and mosquitto resume where they were', () =>
  inFolder(async (folder) => {
    const bucket = new Bucket({ clock: systemClock, random: systemRandom });
    let trap: ((request: WireRequest) => boolean) | undefined;
    const http = await HttpStore.start({ bucket, interfere: (request) => trap?.(request) ?? false });
    onTestFinished(() => http.close());
    /** Resolves at the first matching request, which is left unanswered. */
    const interceptRequest = (matches: (request: WireRequest) => boolean) =>
      new Promise<void>((resolve) => {
        trap = (request) => {
          if (!matches(request)) return false;
          trap = undefined;
          resolve();
          return true;
        };
      });
    const s3 = { use: 's3', bucket: 'bucket', endpoint: http.endpoint, accessKeyId: 'key', secretAccessKey: 'secret' };
    const sets = [
      ...[
        `engines.backup=${JSON.stringify(s3)}`,
        'snapshots.engine=backup',
        'brokers.kafka.groupInitialRebalanceDelayMs=0',
      ],
    ];
    const flags = sets.flatMap((set) => ['--set', set]);
    const start = async (data: string) => {
      const server = new ServerProcess({ data: join(folder, data), sets });
      onTestFinished(() => server.kill());
      await server.ready();
      const session = [
        '-h',
        '127.0.0.1',
        '-p',
        `${server.ports.mqtt}`,
        '-t',
        'orders',
        '-q',
        '1',
        '-c',
        '-i',
        'device',
      ];
      const device = async (...args: string[]) =>
        (await run('mosquitto_sub', [...session, '-W', '60', ...args])).stdout;
      return { server, clients: new Clients(server.ports), device };
    };

    let node = await start('old');
    await node.clients.robust('topic', 'create', 'orders');
    await node.clients.kcatPublish('orders', numbers(0, 100));
    expect(await node.clients.kcatGroup('billing', 'orders', '%s\n')).toEqual(numbers(0, 100));
    await node.device('-E');
    await node.clients.kcatPublish('orders', numbers(100, 200));

    const lastWrite = interceptRequest(({ method, key }) => method === 'PUT' && key.includes('/manifests/'));
    const killed = command(['snapshot', 'create', 'one', '--admin', node.clients.admin]);
    await lastWrite;
    await node.server.kill();
    expect((await killed).error).toMatch(/^ADMIN_UNREACHABLE/);
    expect((await command(['snapshot', 'ls', ...flags])).out).toMatch(/^There is no snapshot/);
    node = await start('old');
    await node.clients.robust('snapshot', 'create', 'one');
    await node.server.kill();

    const args = ['snapshot', 'restore', 'one', '--data', join(folder, 'new'), ...flags];
    const lastChunk = interceptRequest(({ key }) => Buffer.from(bucket.objects.get(key)?.bytes ?? []).includes('n199'));
    const restoring = spawn(BIN, args, { stdio: 'ignore' });
    await lastChunk;
    restoring.kill('SIGKILL');
    await once(restoring, 'exit');
    await expect(start('new')).rejects.toThrow('RESTORE_UNFINISHED');
    expect(await command(args)).toMatchObject({ code: 0 });

    node = await start('new');
    await node.clients.mosquittoPub('orders', '-m', 'n200');
    expect(await node.clients.kcatGroup('billing', 'orders', '%s\n')).toEqual(numbers(100, 201));
    expect((await node.device('-C', '101')).trim().split('\n')).toEqual(numbers(100, 201));
  }));
