import { startBroker } from 'robustmq/testing';
import { expect, test } from 'vitest';

test('the registry refuses an incompatible schema', async () => {
  await using broker = await startBroker();
  const register = (type: string) =>
    fetch(`${broker.schemaRegistry.url}/subjects/orders-value/versions`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ schema: JSON.stringify({ type }) }),
    });
  expect((await register('string')).status).toBe(200);
  expect((await register('int')).status).toBe(409);
});
