import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import mqtt from 'mqtt';
import { startBroker } from 'robustmq/testing';

test('a device keeps its subscription when the broker restarts', async (t) => {
  const broker = await startBroker();
  t.after(() => broker.stop());
  const device = await mqtt.connectAsync(broker.mqtt.url, { clientId: 'lamp', clean: false, reconnectPeriod: 50 });
  t.after(() => device.endAsync(true));
  await device.subscribeAsync('lamps/1', { qos: 1 });

  await Promise.all([new Promise((resolve) => device.once('connect', resolve)), broker.restart()]);

  const [[, payload]] = await Promise.all([once(device, 'message'), device.publishAsync('lamps/1', 'on', { qos: 1 })]);
  assert.equal(String(payload), 'on');
});
