import { cp, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { ClusterNodes } from '../../../test/support/cluster-nodes.ts';
import { KafkaWire } from '../../../test/support/kafka-wire.ts';
import { channelOn, drainQueue, send } from '../protocols/amqp/clients.ts';
import { inFolder } from '../support/node-fixture.ts';

test(
  'a node that is restored from an older copy reuses no offset, and its queue delivers the new messages',
  () =>
    inFolder(async (folder) => {
      const nodes = new ClusterNodes({ folder, sets: [], amqp: true, startMs: 120_000 });
      const [data, backup] = [nodes.dataOf(3), join(folder, 'backup')];
      const pass = async (bodies: string[]): Promise<string[]> => {
        const channel = await channelOn({ listeners: () => [{ protocol: 'amqp', port: nodes.portsOf(3).amqp }] });
        await channel.assertQueue('work');
        for (const body of bodies) await send(channel, '', 'work', body);
        return drainQueue(channel, 'work');
      };
      try {
        await nodes.begin();
        await nodes.command(3, 'topic', 'create', 'work', '--engine', 'local', '--shards', '1');
        await nodes.move('work', 0, 3);
        await pass(['saved']);
        await nodes.node(3).pause();
        await cp(data, backup, { recursive: true });
        nodes.node(3).resume();
        await pass(['lost', 'lost too']);
        await nodes.node(3).kill();
        await rm(data, { recursive: true });
        await rename(backup, data);
        // the backup is an hour old
        const marker = JSON.parse(await readFile(join(data, 'MARKER'), 'utf8'));
        await writeFile(join(data, 'MARKER'), JSON.stringify({ ...marker, at: marker.at - 3_600_000 }));
        await nodes.start(3);

        const wire = await KafkaWire.open(await nodes.portOf('work', 0), 30_000);
        const { offset } = await wire.listOffset('work', 0, -1).finally(() => wire.close());
        expect(offset).toBeGreaterThanOrEqual(3);
        // an acknowledgement may not have been stored before the kill
        expect((await pass(['a', 'b', 'c'])).filter((body) => body !== 'saved')).toEqual(['a', 'b', 'c']);
      } finally {
        await nodes.close();
      }
    }),
  400_000,
);
