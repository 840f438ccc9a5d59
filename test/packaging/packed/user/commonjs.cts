import { type StartedBroker, startBroker } from '@robustmq/server/testing';

void startBroker({ topics: { orders: { shards: 3 } } }).then(async (broker: StartedBroker) => {
  await broker.reset();
  await broker.records('orders');
  await broker.stop();
});
