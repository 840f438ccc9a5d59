import { RobustError, StorageError, silentLogger, systemClock, systemRandom } from '@robustmq/core';
import { LocalNodes } from '@robustmq/core/internal/testing';
import { expect, test } from 'vitest';
import { CoordinatorHost } from '../../src/state/coordinator-host.ts';
import { Lanes } from '../../src/state/lanes.ts';

/**
 * Creates two nodes. The owner runs and records the commands it receives. `isLost` decides which responses are lost.
 */
function twoNodes(isLost = () => false) {
  const world = { owner: 2, ran: [], isLoading: false };
  const links = new LocalNodes(systemClock);
  const of = (node) => {
    const own = links.of(node);
    const call = async (...request) => {
      const answer = await own.call(...request);
      if (isLost()) throw new StorageError('TIMEOUT', 'no answer');
      return answer;
    };
    const coordinator = {
      shardOf: () => 0,
      loading: () => undefined,
      ownerOf: () => world.owner,
      run(id, { text, to }) {
        if (world.owner !== node || world.isLoading)
          throw new RobustError('COORDINATOR_LOADING', 'not yet', { retryable: true });
        if (text === 'bad') throw new StorageError('BATCH_TOO_LARGE', 'too much');
        world.ran.push(`${node} ${id} ${text}`);
        queueMicrotask(() => to.answered({ text, bytes: Buffer.from(text) }));
      },
    };
    class OpenHost extends CoordinatorHost {
      get coordinator() {
        return coordinator;
      }
    }
    return new Lanes({
      coordinator,
      host: new OpenHost({ self: node, clock: systemClock }),
      clock: systemClock,
      random: systemRandom,
      logger: silentLogger,
      nodes: { ...own, call },
      service: 'test',
      bytesOf: () => 0,
      pack: ({ text }) => ({ text }),
      unpack: async (packed) => packed,
    });
  };
  return { world, lanes: [of(1), of(2)] };
}

const runCommand = (lane, text) => new Promise((answered, failed) => lane.run({ text, to: { answered, failed } }));

test('A lane runs each command once and in order on the owner, even when responses are lost', async () => {
  let count = 0;
  const { world, lanes } = twoNodes(() => ++count % 2 === 1);
  const lane = lanes[0].open('id');
  const texts = Array.from({ length: 20 }, (_, at) => `${at}`);
  const answers = [];
  for (const text of texts) {
    answers.push(runCommand(lane, text));
    if (text.endsWith('5')) await Promise.all(answers);
  }
  const given = await Promise.all(answers);
  expect(given.map(({ text, bytes }) => [text, `${Buffer.from(bytes)}`])).toEqual(texts.map((text) => [text, text]));
  expect(world.ran).toEqual(texts.map((text) => `2 id ${text}`));
});

test('A lane continues with the next owner, local or remote, and reports rejected commands', async () => {
  const { world, lanes } = twoNodes();
  const lane = lanes[0].open('id');
  await runCommand(lane, 'a');
  world.isLoading = true;
  const waiting = [runCommand(lane, 'b'), runCommand(lane, 'c')];
  world.owner = 1;
  world.isLoading = false;
  await Promise.all(waiting);
  expect(world.ran).toEqual(['2 id a', '1 id b', '1 id c']);
  world.owner = 2;
  await expect(runCommand(lane, 'bad')).rejects.toMatchObject({ code: 'BATCH_TOO_LARGE' });
  await Promise.all(lanes.map((each) => each.close()));
  await expect(runCommand(lane, 'd')).rejects.toMatchObject({ code: 'CLOSED' });
});
