import { mkdir, readdir, rename, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { freePorts } from '../../test/support/free-port.ts';
import { ServerProcess } from '../../test/support/server-process.ts';
import { setAside } from '../src/node/set-aside.ts';
import { command, inFolder } from './node-fixture.ts';

test('two members boot without their volumes, and the cluster serves all records once the volumes are back', () =>
  inFolder(async (folder) => {
    const [metaPorts, adminPorts] = [await freePorts(3), await freePorts(3)];
    const token = join(folder, 'token');
    await writeFile(token, 'a secret of three nodes');
    const servers: ServerProcess[] = [];
    const dataOf = (index: number): string => join(folder, `${index}`);
    const start = (index: number): ServerProcess => {
      servers[index] = new ServerProcess({
        data: dataOf(index),
        ports: { admin: adminPorts[index] },
        flags: ['--token-file', token],
        sets: [`meta.addrs=${metaPorts.map((port) => `127.0.0.1:${port}`)}`, `meta.port=${metaPorts[index]}`],
      });
      return servers[index];
    };
    const reboot = async (index: number, volume: 'mounted' | 'missing'): Promise<ServerProcess> => {
      await servers[index].stop();
      await rename(dataOf(index), `${dataOf(index)}.${volume === 'mounted' ? 'hidden' : 'volume'}`);
      if (volume === 'mounted') await rename(`${dataOf(index)}.volume`, dataOf(index));
      return start(index);
    };
    const url = (index: number): string => `http://127.0.0.1:${adminPorts[index]}`;
    const get = async (index: number, path: string): Promise<string> => (await fetch(url(index) + path)).text();
    const run = (...words: string[]) => command([...words, '--admin', url(0)]);
    const countVoters = async () => (await get(0, '/api/v1/cluster')).split('"isVoter":true').length - 1;
    const untilRestored = (index: number) =>
      expect.poll(async () => (await fetch(`${url(index)}/readyz/node`)).status).toBe(200);
    let acknowledged = '';
    const publish = async (value: string): Promise<void> => {
      expect(await run('pub', 'orders', value)).toMatchObject({ code: 0 });
      acknowledged += `${value}\n`;
    };
    try {
      await Promise.all([0, 1, 2].map((index) => start(index).ready()));
      await expect.poll(countVoters).toBe(3);
      const { nodeId } = JSON.parse(await get(1, '/status.json'));
      await run('topic', 'create', 'orders', '--shards', '1');
      await publish('with all volumes');

      await (await reboot(1, 'missing')).ready();
      await untilRestored(1);
      await publish('without one volume');
      expect(await get(0, '/readyz')).toContain('MEMBER_UNCONFIRMED node 4');
      expect(await get(0, '/metrics')).toMatch(/^robust_cluster_unconfirmed_members\S* 1$/m);
      expect((await run('cluster', 'status')).out).toContain('cluster confirm 4');

      await reboot(2, 'missing');
      await expect.poll(() => get(2, '/readyz')).toContain('cluster confirm 4');
      await publish('without two volumes');

      const returned = await reboot(1, 'mounted');
      await expect.poll(() => get(1, '/readyz')).toContain('rejoins once the cluster has a leader');
      expect(await readdir(dataOf(1))).toContain('CLUSTER');
      await Promise.all([returned.ready(), (await reboot(2, 'mounted')).ready()]);
      await untilRestored(1);
      await publish('with all volumes again');
      expect((await run('sub', 'orders', '--from', 'start', '--no-follow')).out).toBe(acknowledged);
      expect(await readdir(join(dataOf(1), `replaced-node-${nodeId}`, 'engines'))).toContain('journal');

      expect((await run('cluster', 'confirm', '4')).error).toContain('node 4 needs no confirmation');
      expect((await run('cluster', 'confirm', '5')).code).toBe(0);
      await expect.poll(() => get(2, '/readyz')).not.toContain('MEMBER_UNCONFIRMED');
    } finally {
      await Promise.all(servers.map((server) => server.kill()));
    }
  }));

test('a replaced member whose journal is elsewhere keeps its data in place, and says what to move', () =>
  inFolder(async (folder) => {
    const [data, dir] = [join(folder, 'data'), join(folder, 'journal')];
    for (const path of [join(data, 'raft'), join(data, 'engines/a'), join(dir, 'wal')])
      await mkdir(path, { recursive: true });
    await expect(setAside({ data, engines: [{ config: { dir } }] }, 2)).rejects.toThrow(dir);
    await symlink(dir, join(data, 'engines/journal'));
    await expect(setAside({ data, engines: [] }, 2)).rejects.toThrow('engines/journal is a link');
    expect(await readdir(join(data, 'engines'))).toEqual(['a', 'journal']);
    expect(await readdir(data)).toContain('raft');
  }));
