import { silentLogger } from '@robustmq/core';
import { startNode } from '@robustmq/server';
import { expect, test } from 'vitest';
import { Peer } from '../../../../brokers/mqtt/test/peer.ts';
import { configIn, inFolder, portOf } from '../../support/node-fixture.ts';

test("a stopping node stores its shared subscriptions' progress before it closes Meta", () =>
  inFolder(async (folder) => {
    for (const [other, member] of [
      ['a', 'b'],
      ['b', 'a'],
    ]) {
      const node = await startNode(await configIn(folder), { logger: silentLogger });
      const connect = (id) => Peer.connect(portOf(node, 'mqtt'), id, { version: 4, clean: false });
      try {
        const peer = await connect(member);
        if (!peer.connack.sessionPresent) {
          const offline = await connect(other);
          for (const each of [peer, offline]) await each.subscribe('$share/g/jobs/#', { qos: 2 });
          await offline.leave();
        }
        await (await connect('writer')).publish('jobs/1', member, { qos: 2 });
        expect(await peer.take(1)).toEqual([member]);
      } finally {
        await node.stop();
      }
    }
  }));
