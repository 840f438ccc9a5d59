import { connectAsync } from 'mqtt';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { TwoStores } from '../../../core/test/storage/two-stores.ts';
import { startOn } from './start-broker.ts';

const mappings = ['bad', 'good'].map((topic) => ({ match: `${topic}/#`, topic }));

let world: TwoStores;
beforeEach(async () => {
  world = await new TwoStores().start();
  await world.topic('bad', 32);
  await world.topic('good');
});
afterEach(() => world.close());

/** Starts a broker and a client. Virtual time runs for as long as a call takes. */
async function connect() {
  const run = <T>(work: Promise<T>): Promise<T> => world.within(Number.POSITIVE_INFINITY, work);
  const { broker, url } = await run(startOn(world.storage, { mappings }, { clock: world.clock, outsideTest: true }));
  const client = await connectAsync(url, { keepalive: 0, reconnectPeriod: 0 });
  const next = () => new Promise((resolve) => client.once('message', (name, value) => resolve(`${name} ${value}`)));
  const untilMessage = async (action: () => Promise<unknown>) => (await run(Promise.all([next(), action()])))[0];
  const stop = () => run(client.endAsync(true).then(() => broker.close()));
  return { client, run, untilMessage, stop };
}

async function restartWithHungStore(options: { readonly retain: boolean }) {
  const { client, run, stop } = await connect();
  await run(client.publishAsync('good/a', 'old', { qos: 1, ...options }));
  for (let i = 0; i < 100; i++) await run(client.publishAsync(`bad/${i}`, 'old', { qos: 1, ...options }));
  await stop();
  world.fault = 'hangs';
  await world.start();
  return connect();
}

test('retained messages of a healthy store are kept and found while another store hangs', async () => {
  const { client, run, untilMessage, stop } = await restartWithHungStore({ retain: true });
  await run(client.publishAsync('good/a', 'new', { qos: 1, retain: true }));
  expect(await untilMessage(() => client.subscribeAsync('good/#'))).toBe('good/a new');
  world.heal();
  await run(client.publishAsync('bad/7', 'new', { qos: 1, retain: true }));
  expect(await untilMessage(() => client.subscribeAsync('bad/7'))).toBe('bad/7 new');
  await stop();
});

test('a subscription to both stores starts while one hangs, and gets its messages once it is back', async () => {
  const { client, run, untilMessage, stop } = await restartWithHungStore({ retain: false });
  await run(client.subscribeAsync('#'));
  expect(await untilMessage(() => client.publishAsync('good/a', 'new', { qos: 1 }))).toBe('good/a new');
  world.heal();
  expect(await untilMessage(() => client.publishAsync('bad/7', 'new', { qos: 1 }))).toBe('bad/7 new');
  await stop();
});
