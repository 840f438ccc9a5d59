import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { silentLogger, systemClock } from '@robustmq/core';
import { startNode } from '@robustmq/server';
import amqp from 'amqplib';
import mqtt from 'mqtt';
import { expect, test } from 'vitest';
import { freePort } from '../../../../test/support/free-port.ts';
import { configIn, inFolder, portOf } from '../../support/node-fixture.ts';

const DAY_MS = 86_400_000;
const DAY_SECONDS = 86_400;
const TEST_TIMEOUT_MS = 180_000;

test(
  'what a broker stores while its clock is 30 days behind does not expire on one that is 30 days ahead',
  () =>
    inFolder(async (folder) => {
      const [tokenFile, metaPort] = [join(folder, 'token'), await freePort()];
      await writeFile(tokenFile, 'a secret of brokers with wrong clocks');
      const config = await configIn(folder, ['data=member', 'roles=[meta,journal]', `meta.port=${metaPort}`]);
      const member = await startNode(config, { logger: silentLogger, begin: { kind: 'init', tokenFile } });
      const onBroker = async (days, run) => {
        const sets = [`data=broker${days}`, 'roles=[broker]', 'node.disposable=true', 'brokers.amqp.port=0'];
        const broker = await startNode(await configIn(folder, sets), {
          logger: silentLogger,
          clock: { ...systemClock, wall: () => systemClock.wall() + days * DAY_MS },
          begin: { kind: 'join', at: `127.0.0.1:${metaPort}`, tokenFile },
        });
        await withClients(broker, run).finally(() => broker.stop());
      };
      try {
        await onBroker(-30, storeExpiringState);
        await onBroker(30, expectState);
      } finally {
        await member.stop();
      }
    }),
  TEST_TIMEOUT_MS,
);

async function storeExpiringState({ device, channel }) {
  const properties = { messageExpiryInterval: DAY_SECONDS };
  await device.publishAsync('state', 'retained', { qos: 1, retain: true, properties });
  await channel.assertQueue('jobs', { messageTtl: DAY_MS, expires: DAY_MS });
  channel.sendToQueue('jobs', Buffer.from('queued'), { persistent: true });
  await channel.waitForConfirms();
}

async function expectState({ device, sessionPresent, channel }) {
  expect.soft(sessionPresent).toBe(true);
  const received = [];
  device.on('message', (_topic, payload) => received.push(`${payload}`));
  await device.subscribeAsync('state');
  await channel.consume('jobs', ({ content }) => received.push(`${content}`));
  await expect.poll(() => received.toSorted()).toEqual(['queued', 'retained']);
}

async function withClients(broker, run) {
  const address = (protocol) => `127.0.0.1:${portOf(broker, protocol)}`;
  const device = mqtt.connect(`mqtt://${address('mqtt')}`, {
    protocolVersion: 5,
    clientId: 'device',
    clean: false,
    properties: { sessionExpiryInterval: DAY_SECONDS },
  });
  // the broker refuses the client until the session's shard has moved to it
  device.on('error', () => {});
  const { sessionPresent } = await new Promise((resolve) => device.once('connect', resolve));
  const connection = await amqp.connect(`amqp://${address('amqp')}`);
  try {
    await run({ device, sessionPresent, channel: await connection.createConfirmChannel() });
  } finally {
    await Promise.all([device.endAsync(), connection.close()]);
  }
}
