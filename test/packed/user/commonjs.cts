import { startBroker, type TestBroker } from '@robustmq/server/testing';

void startBroker({ topics: { orders: { shards: 3 } } }).then(async (broker: TestBroker) => {
  await broker.reset();
  await broker.records('orders');
  await broker.stop();
});
