import { expect, test } from 'vitest';
import { EXAMPLE, StompClient } from '../../../server/test/protocols/stomp/stomp-client.ts';
import { inFolder } from '../../../server/test/support/node-fixture.ts';
import { ClusterNodes } from '../../support/cluster-nodes.ts';
import { freePorts } from '../../support/free-port.ts';

test('STOMP clients of two nodes use a shard of the third, and continue after it is killed', () =>
  inFolder(async (folder) => {
    const ports = await freePorts(3);
    const cluster = new ClusterNodes({
      folder,
      sets: [`brokers.stomp.use=${EXAMPLE}`],
      setsOf: (id) => [`brokers.stomp.port=${ports[id - 1]}`],
    });
    try {
      await cluster.begin();
      await cluster.allUp();
      const writer = await new StompClient(ports[0]).login();
      const reader = await new StompClient(ports[1]).login({ 'client-id': 'reader' });
      await reader.subscribe('orders');
      await cluster.move('orders', 0, 3);
      await writer.send('orders', 'forwarded');
      await expect.poll(() => reader.bodies).toContain('forwarded');
      expect(await cluster.admin(1, 'GET', 'clients')).toContain('"reader"');
      await cluster.node(3).kill();
      await cluster.portOf('orders', 0);
      await writer.send('orders', 'after the failover');
      await expect.poll(() => [...new Set(reader.bodies)]).toEqual(['forwarded', 'after the failover']);
    } finally {
      await cluster.close();
    }
  }));
