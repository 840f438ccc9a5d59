/** Each protocol against each kind of store that hangs. What only one protocol does is in its `failed-store` tests. */
import { describe, expect, onTestFinished, test } from 'vitest';
import { TwoStores } from '../../../../core/test/storage/two-stores.ts';
import { CLIENTS, TOPICS } from './clients.ts';

const SECOND = 1000;
const BUCKET = { durability: 'object-store' } as const;
const ARCHIVED = { engine: 'good', archive: { to: 'bad', after: SECOND, keepLocal: 0 } };

/** `answer` is what a publisher to the topic `bad` gets, after `seconds`. */
const STORES = [
  { store: 'engine', claims: BUCKET, overrides: { engine: 'bad' }, answer: 'refused', seconds: 300 },
  { store: 'archive', claims: BUCKET, overrides: ARCHIVED, answer: 'accepted', seconds: 0 },
  { store: 'disk', claims: {}, overrides: { engine: 'bad' }, answer: 'refused', seconds: 30 },
];

describe.each(Object.entries(CLIENTS))('%s', (_, open) => {
  async function start({ overrides = {}, ...options }, fault?: 'hangs') {
    const world = await new TwoStores(options).start();
    await world.storage.createTopic('bad', { overrides });
    await world.topic('good');
    const run = <T>(work: Promise<T>): Promise<T> => world.within(120 * SECOND, work);
    const first = await run(open(world));
    for (const topic of TOPICS) await run(first.publish(topic));
    // a new broker has no messages in memory
    await run(first.close());
    if (overrides === ARCHIVED) await world.clock.advance(180 * SECOND);
    world.fault = fault;
    const client = await run(open(world));
    onTestFinished(async () => {
      world.heal();
      await run(client.close());
      await world.close();
    });
    return { world, client };
  }

  describe.each(STORES)('with a hung $store', ({ answer, seconds, ...store }) => {
    test("a consumer gets the other store's message within a second, and the rest later", async () => {
      const { world, client } = await start(store, 'hangs');
      const received: string[] = [];
      const consuming = client.consume((topic) => received.push(topic));
      await world.pass(SECOND);
      expect(received).toEqual(['good']);
      world.heal();
      await world.pass(SECOND);
      expect(received).toEqual(['good', 'bad']);
      await consuming;
    });

    test(`a message is ${answer} after ${seconds} s, and publishing continues`, async () => {
      const { world, client } = await start(store);
      world.fault = 'hangs';
      const since = world.clock.monotonic();
      expect(await answerWithin(world, seconds, client.publish('bad'))).toBe(answer);
      expect(world.clock.monotonic() - since).toBeGreaterThanOrEqual(seconds * SECOND);
      await world.within(SECOND, client.publish('good'));
      world.heal();
      await world.within(SECOND, client.publish('bad'));
    });
  });

  test('with its state on a hung disk, a request is refused, and succeeds once the disk is back', async () => {
    const { world, client } = await start({ defaultEngine: 'bad' });
    await world.within(5 * SECOND, client.storeState());
    world.fault = 'hangs';
    for (const attempt of ['first', 'second'])
      expect(await answerWithin(world, 30, client.storeState()), attempt).toBe('refused');
    world.heal();
    // a coordinator tries to load its state at least this often
    await world.clock.advance(10 * SECOND);
    await world.within(SECOND, client.storeState());
  });
});

/** Allows two more seconds, because core checks its deadlines once a second. */
async function answerWithin(world: TwoStores, seconds: number, request: Promise<unknown>): Promise<string> {
  let answer = 'none';
  request.then(
    () => (answer = 'accepted'),
    () => (answer = 'refused'),
  );
  await world.pass(100);
  for (let passed = 0; passed < seconds + 2 && answer === 'none'; passed++) await world.clock.advance(SECOND);
  await world.pass(100);
  return answer;
}
