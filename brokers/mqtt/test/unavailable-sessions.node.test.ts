import { once } from 'node:events';
import { StorageError } from '@robustmq/core';
import { connect } from 'mqtt';
import { expect, onTestFinished, test, vi } from 'vitest';
import { SessionHost } from '../src/session/session-host.ts';
import { startBroker } from './start-broker.ts';

test.for([4, 5])(
  'MQTT.js with protocol version %i retries until its session can be loaded',
  async (protocolVersion) => {
    const open = vi.spyOn(SessionHost.prototype, 'connect');
    onTestFinished(() => open.mockRestore());
    open.mockRejectedValueOnce(new StorageError('TIMEOUT', 'the sessions are still loading'));
    const { url } = await startBroker();
    const session = { clientId: 'device', clean: false, properties: { sessionExpiryInterval: 60 } };
    const client = connect(url, { ...session, protocolVersion, reconnectPeriod: 10 });
    onTestFinished(() => client.endAsync(true));
    await once(client, 'connect');
    expect(open).toHaveBeenCalledTimes(2);
  },
);
