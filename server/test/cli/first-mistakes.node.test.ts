import { once } from 'node:events';
import { connect } from 'node:net';
import { silentLogger } from '@robustmq/core';
import { startNode } from '@robustmq/server';
import { expect, onTestFinished, test } from 'vitest';
import { command, configIn, inFolder, portOf, urlOf } from '../support/node-fixture.ts';

test('common setup mistakes are explained', () =>
  inFolder(async (folder) => {
    const reasons = [];
    const logger = { ...silentLogger, info: ({ why = '' }) => reasons.push(why), child: () => logger };
    const node = await startNode(await configIn(folder), { logger });
    try {
      for (const protocol of ['mqtt', 'kafka']) {
        const socket = connect(portOf(node, protocol), '127.0.0.1').on('error', () => {});
        onTestFinished(() => void socket.destroy());
        socket.resume().write(Buffer.from('160301020001', 'hex'));
        await once(socket, 'close');
      }
      await expect.poll(() => reasons.filter((line) => line.includes('seems to speak TLS'))).toHaveLength(2);
      const added = await command(['acl', 'add', 'deny', 'ann', 'write', 'mqtt-topic', 'sensors/*'], { node });
      expect(added).toMatchObject({ code: 0, error: expect.stringContaining('use + or #') });
      const answer = await fetch(`${urlOf(node)}/api/v1/topics`, { headers: { authorization: 'Bearer old' } });
      expect(await answer.json()).toMatchObject({ code: 'NOT_AUTHENTICATED', message: 'the token was rejected' });
    } finally {
      await node.stop();
    }
  }));
