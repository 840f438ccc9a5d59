import { execFile } from 'node:child_process';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { type HdfsServer, startHdfs } from '../../support/servers/hdfs-server.ts';
import { hdfsSettings } from './hdfs-lake.ts';
import { timeToAcknowledge, underStress } from './stress.ts';

/** A DataNode that was in the middle of calling the NameNode may report the failure first. */
const NAMENODE_DOWN_ERROR = /STORE_UNAVAILABLE.*(Check nameNodes|Check the NameNode)/s;

describe('A node writes and archives to a failing HDFS:', () => {
  let server: HdfsServer;
  beforeAll(async () => {
    server = await startHdfs();
  });
  afterAll(() => server?.stop());

  const daemons = {
    'the DataNode': () => server.dataNode,
    'the NameNode': () => server.nameNode,
    both: () => server,
  };

  test.each(['the DataNode', 'the NameNode', 'both'] as const)('%s is killed and restarted', async (what) => {
    await underStress(hdfsSettings(server, { path: '/kill' }), async ({ live, says, ready }) => {
      const target = daemons[what]();
      await target.kill();
      await says(what === 'the DataNode' ? /STORE_UNAVAILABLE/ : NAMENODE_DOWN_ERROR);
      expect(await ready()).toBe(false);
      await target.start();
      console.log(`${what} was killed: acknowledged again ${await timeToAcknowledge(live)} ms after it was ready`);
    });
  });

  test('HDFS enters and leaves safe mode', async () => {
    await underStress(hdfsSettings(server, { path: '/safe' }), async ({ live, says, ready }) => {
      await server.nameNode.safeMode('enter');
      await says(/STORE_UNAVAILABLE.*safe mode.*dfsadmin -safemode leave/s);
      expect(await ready()).toBe(false);
      await server.nameNode.safeMode('leave');
      console.log(`safe mode was left: acknowledged again after ${await timeToAcknowledge(live)} ms`);
    });
  });

  test('the DataNode is full, then has free space again', async () => {
    await underStress(hdfsSettings(server, { path: '/full' }), async ({ live, says, problems }) => {
      await server.dataNode.kill();
      await server.dataNode.start({ capacityBytes: 0 });
      // When no DataNode has space for a CREATE, the NameNode reports the same error as when the DataNode is down.
      await says(
        /DISK_FULL.*Free space on the DataNodes|STORE_UNAVAILABLE.*DataNodes are running and have free space/s,
      );
      console.log(`the DataNode is full: ${(await problems()).slice(0, 400)}`);
      await server.dataNode.kill();
      await server.dataNode.start();
      console.log(`space is free again: acknowledged after ${await timeToAcknowledge(live)} ms`);
    });
  });
});

const run = promisify(execFile);
const DISK_BYTES = 64 * 1024 * 1024;
/** Lets HDFS use the whole disk, in small blocks. */
const SMALL_DISK = {
  'dfs.blocksize': 1024 * 1024,
  'dfs.datanode.round-robin-volume-choosing-policy.additional-available-space': 0,
};

test.skipIf(process.getuid?.() !== 0)(
  'An HDFS whose disk is full until space is freed (needs root, to mount a small file system)',
  async () => {
    const mount = await mkdtemp(join(tmpdir(), 'robust-full-hdfs-'));
    await run('mount', ['-t', 'tmpfs', '-o', `size=${DISK_BYTES}`, 'tmpfs', mount]);
    try {
      const settings = { ...SMALL_DISK, 'dfs.datanode.data.dir': `file://${mount}/dn` };
      const server = await startHdfs({ settings });
      try {
        await underStress(hdfsSettings(server, { path: '/disk' }), async ({ live, says, problems }) => {
          const ballast = join(mount, 'ballast');
          await writeFile(ballast, Buffer.alloc(DISK_BYTES)).catch(() => {}); // writes until the disk is full
          // occasionally a small block still fits, and the node is briefly healthy
          await says(/DISK_FULL|STORE_UNAVAILABLE/);
          console.log(`the disk is full: ${(await problems()).slice(0, 400)}`);
          await rm(ballast);
          const recoveryMs = await Promise.race([timeToAcknowledge(live), sleep(15_000)]);
          if (typeof recoveryMs === 'number') {
            console.log(`there is room on the disk again: acknowledged after ${recoveryMs} ms`);
            return;
          }
          // Restart the DataNode: it drops a disk after a failed write, and exits when it has no disk left.
          await server.dataNode.kill();
          await server.dataNode.start();
          console.log(`the DataNode was started again: acknowledged after ${await timeToAcknowledge(live)} ms`);
        });
      } finally {
        await server.stop();
      }
    } finally {
      await run('umount', ['-l', mount]);
      await rm(mount, { recursive: true });
    }
  },
  240_000,
);
