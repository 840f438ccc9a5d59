import { execFile } from 'node:child_process';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { describe, expect, test, vi } from 'vitest';
import { flakyProxy } from '../../../conformance/src/faults-net/flaky-proxy.ts';
import { accountSettings, startAzurite } from '../../support/servers/azurite.ts';
import { type NativeS3Server, startMinio, startVersitygw } from '../../support/servers/s3-server.ts';
import { type StressContext, underStress } from './stress.ts';

const run = promisify(execFile);
const SHORT_WAITS = { flushIntervalMs: 20, requestTimeoutMs: '1s', patienceMs: '2s' };
const BUCKET = 'chaos';
const DISK_BYTES = 64 * 1024 * 1024;

/** Runs the stress test on a dedicated server, directly or through a proxy. */
async function onServer(
  startServer: () => Promise<NativeS3Server>,
  disturb: (stage: StressContext & { readonly server: NativeS3Server }) => Promise<void>,
  through?: (server: NativeS3Server) => Promise<{ readonly endpoint: string; close(): Promise<void> }>,
): Promise<void> {
  const server = await startServer();
  const proxied = await through?.(server);
  try {
    await server.createBucket(BUCKET);
    const { accessKeyId, secretAccessKey } = server;
    const lake = {
      use: 's3',
      bucket: BUCKET,
      endpoint: proxied?.endpoint ?? server.endpoint,
      accessKeyId,
      secretAccessKey,
      ...SHORT_WAITS,
    };
    await underStress(lake, (stage) => disturb({ ...stage, server }));
  } finally {
    await proxied?.close();
    await server.stop();
  }
}

describe('A failing store', () => {
  test('that is killed during uploads and restarted: appends resume automatically', async () => {
    await onServer(startMinio, async ({ server, says, problems, ready }) => {
      await server.kill();
      await says(/STORE_UNAVAILABLE/);
      expect(await ready()).toBe(false);
      expect(await problems()).toMatch(/Check the endpoint setting/);
      await server.start();
    });
  }, 180_000);

  test('that is paused for longer than the request timeout', async () => {
    await onServer(startMinio, async ({ server, says }) => {
      await server.pause();
      await says(/STORE_UNAVAILABLE/);
      await server.resume();
    });
  }, 180_000);

  test('that is Azurite, and is paused for longer than the request timeout', async ({ onTestFinished }) => {
    const server = await startAzurite();
    onTestFinished(() => server.stop());
    const lake = { use: 'azure', container: BUCKET, createContainer: true, ...accountSettings(server) };
    await underStress({ ...lake, ...SHORT_WAITS }, async ({ says }) => {
      server.signal('SIGSTOP');
      await says(/STORE_UNAVAILABLE/);
      server.signal('SIGCONT');
    });
  }, 180_000);

  test('that loses every third reply', async () => {
    let startDroppingReplies = (): void => {};
    await onServer(
      startMinio,
      async ({ live }) => {
        const before = live.acknowledged.size;
        startDroppingReplies();
        await vi.waitFor(() => expect(live.acknowledged.size).toBeGreaterThan(before + 100), { timeout: 60_000 });
      },
      async ({ port }) => {
        const proxy = await flakyProxy({ port });
        startDroppingReplies = () => void proxy.fail(1, { how: 'drop-reply', every: 3 });
        return { endpoint: `http://${proxy.host}:${proxy.port}`, close: () => proxy.close() };
      },
    );
  }, 180_000);

  test.skipIf(process.getuid?.() !== 0)(
    'whose disk is full until space is freed (needs root, to mount a small file system)',
    async () => {
      const mount = await mkdtemp(join(tmpdir(), 'robust-full-store-'));
      await run('mount', ['-t', 'tmpfs', '-o', `size=${DISK_BYTES}`, 'tmpfs', mount]);
      try {
        const dir = join(mount, 'store');
        await mkdir(dir);
        await onServer(
          () => startVersitygw({ dir }),
          async ({ says }) => {
            const ballast = join(mount, 'ballast');
            await writeFile(ballast, Buffer.alloc(DISK_BYTES)).catch(() => {}); // writes until the disk is full
            await says(/DISK_FULL|STORE_UNAVAILABLE/);
            await rm(ballast);
          },
        );
      } finally {
        await run('umount', ['-l', mount]);
        await rm(mount, { recursive: true });
      }
    },
    180_000,
  );

  test('that temporarily rejects our credentials', async () => {
    await onServer(startVersitygw, async ({ server, says }) => {
      await server.kill();
      await server.start({ secretAccessKey: 'another-secret' });
      await says(/STORE_DENIED.*secretAccessKey/s);
      await server.kill();
      await server.start();
    });
  }, 180_000);
});
