import { readdir, rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { freePorts } from '../../../test/support/free-port.ts';
import { ServerProcess } from '../../../test/support/server-process.ts';
import { command, inFolder } from '../support/node-fixture.ts';

test('two members boot without their volumes, and the cluster serves all records once the volumes are back', () =>
  inFolder(async (folder) => {
    const [metaPorts, adminPorts] = [await freePorts(3), await freePorts(3)];
    const token = join(folder, 'token');
    await writeFile(token, 'a secret of three nodes');
    const servers: ServerProcess[] = [];
    const volumeOf = (index: number): string => join(folder, `${index}`);
    const dataOf = (index: number): string => join(volumeOf(index), 'data');
    const journalOf = (index: number): string => join(volumeOf(index), 'journal');
    const start = (index: number, ...sets: string[]): ServerProcess => {
      servers[index] = new ServerProcess({
        data: dataOf(index),
        ports: { admin: adminPorts[index] },
        flags: ['--token-file', token],
        sets: [
          `meta.addrs=${metaPorts.map((port) => `127.0.0.1:${port}`)}`,
          `meta.port=${metaPorts[index]}`,
          `engines.journal={use: journal, dir: ${JSON.stringify(journalOf(index))}}`,
          ...sets,
        ],
      });
      return servers[index];
    };
    const reboot = async (index: number, volume: 'mounted' | 'missing', ...sets: string[]): Promise<ServerProcess> => {
      await servers[index].stop();
      await rename(volumeOf(index), `${volumeOf(index)}.${volume === 'mounted' ? 'hidden' : 'volume'}`);
      if (volume === 'mounted') await rename(`${volumeOf(index)}.volume`, volumeOf(index));
      return start(index, ...sets);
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

      const returned = await reboot(1, 'mounted', `node.id=${nodeId}`);
      await expect.poll(() => get(1, '/readyz')).toContain('rejoins once the cluster has a leader');
      expect(await readdir(dataOf(1))).toContain('raft');
      const third = (await reboot(2, 'mounted')).ready();
      await expect.poll(() => returned.log).toContain('its data is kept, and it rejoins');
      await returned.kill();
      await Promise.all([start(1, `node.id=${nodeId}`).ready(), third]);
      await untilRestored(1);
      await publish('with all volumes again');
      expect((await run('sub', 'orders', '--from', 'start', '--no-follow')).out).toBe(acknowledged);
      expect(await readdir(join(journalOf(1), `replaced-node-${nodeId}`))).toContain('wal');

      expect((await run('cluster', 'confirm', '4')).error).toContain('node 4 needs no confirmation');
      expect((await run('cluster', 'confirm', '5')).code).toBe(0);
      await expect.poll(() => get(2, '/readyz')).not.toContain('MEMBER_UNCONFIRMED');
    } finally {
      await Promise.all(servers.map((server) => server.kill()));
    }
  }));
