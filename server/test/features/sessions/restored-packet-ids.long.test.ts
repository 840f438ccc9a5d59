import { execFile } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { Peer } from '../../../../brokers/mqtt/test/peer.ts';
import { ClusterNodes } from '../../../../test/support/cluster-nodes.ts';
import { BIN } from '../../../../test/support/server-process.ts';

const SESSION = { clean: false, properties: { sessionExpiryInterval: 3600 } };

test('a restored session uses no packet id for which its client still awaits a PUBREL', {
  timeout: 180_000,
}, async () => {
  const folder = await mkdtemp(join(tmpdir(), 'robust-packet-ids-'));
  const snapshots = join(folder, 'snapshots');
  const nodes = new ClusterNodes({ folder, sets: [`snapshots.dir=${snapshots}`, 'storage.internalShards=1'] });
  onTestFinished(() => nodes.close().then(() => rm(folder, { recursive: true })));
  await nodes.beginAlone();
  const [{ mqtt: port }, data] = [nodes.portsOf(1), nodes.dataOf(1)];
  const held = new Set();
  /** The device drops a message whose packet id it holds, as a duplicate. */
  const receive = async (payload) => {
    const device = await Peer.connect(port, 'pump', SESSION);
    expect(device.connack.sessionPresent).toBe(true);
    await (await Peer.connect(port, 'office')).publish('commands', payload, { qos: 2 });
    const { messageId, payload: got } = await device.next();
    expect([String(got), held.has(messageId)]).toEqual([payload, false]);
    held.add(messageId);
  };
  const device = await Peer.connect(port, 'pump', SESSION);
  await device.subscribe('commands', { qos: 2 });
  await device.leave();
  for (const name of ['first', 'second']) {
    await nodes.admin(1, 'POST', 'snapshots', { name });
    await receive(`after the ${name} snapshot`);
    await nodes.kill();
    await rm(data, { recursive: true });
    await promisify(execFile)(BIN, ['snapshot', 'restore', name, '--dir', snapshots, '--data', data]);
    await nodes.start(1);
  }
  await receive('last');
});
