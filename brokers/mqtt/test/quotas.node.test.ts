import { systemClock } from '@robustmq/core';
import { fakeAuthenticator } from '@robustmq/core/internal/testing';
import { expect, test } from 'vitest';
import { Peer } from './peer.ts';
import { startBroker } from './start-broker.ts';

const QUOTA_WAIT_MS = 987_654;

test('a client over its quota is delayed even if its message also waits for its topic to be created', async () => {
  const quotaWaits = [];
  const clock = {
    monotonic: () => systemClock.monotonic(),
    wall: () => systemClock.wall(),
    timer: (ms, fire) => {
      if (ms !== QUOTA_WAIT_MS) return systemClock.timer(ms, fire);
      quotaWaits.push(fire);
      return { cancel: () => {} };
    },
  };
  let charged = 0;
  const take = () => (++charged === 1 ? QUOTA_WAIT_MS : 0);
  const principal = { name: 'writer', tenant: 'default' };
  const authenticator = fakeAuthenticator({ unnamed: () => principal, meter: () => ({ take }) });
  const { port } = await startBroker({}, { clock, authenticator });
  const writer = await Peer.connect(port, 'writer');
  for (const messageId of [1, 2]) writer.send({ cmd: 'publish', topic: 'new', payload: 'x', qos: 1, messageId });
  expect(await writer.next()).toMatchObject({ cmd: 'puback', messageId: 1 });
  expect(quotaWaits).toHaveLength(1);
  expect(charged).toBe(1);
  quotaWaits[0]();
  expect(await writer.next()).toMatchObject({ cmd: 'puback', messageId: 2 });
});
