/** The state machine of a bridge's outgoing side, with a session and another broker that answer at once. */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { SeededRandom } from '../../../../core/src/testing/virtual-clock.ts';
import { seed } from '../../../../test/support/seeds.ts';
import { Outgoing } from '../../src/bridges/outgoing/machine.ts';

/**
 * Plays connections of at most a minute. `answer` returns a reason code or `close` for a message, and `breaks` is asked
 * after each other packet.
 */
function play(
  names,
  {
    answer = (_id, _connection, _now) => 0,
    breaks = () => false,
    connections = 3000,
    limitMs = undefined,
    bytesOf = (_id) => 1,
    isOffered = (_id, _result) => true,
    closeMs = 0,
  },
) {
  const machine = new Outgoing(limitMs);
  const pending = new Map(names.map((topic, at) => [at + 1, { topic, dup: false }]));
  const result = { delivered: [], dead: [], held: [], pending, connections: 0 };
  let now = 0;
  for (let connection = 0; connection < connections && pending.size > 0; connection++) {
    const wire = [];
    const store = (list) => (message) => {
      list.push(message.original.packetId);
      machine.stored(message.original);
    };
    const port = {
      window: 4,
      hasRefusals: true,
      maxRetryMs: 30_000,
      isWritable: () => true,
      publish: ({ packetId }) => wire.push(packetId),
      ping: () => wire.push('ping'),
      behindHeld: () => undefined,
      precedesHeld: () => false,
      isCatchingUp: () => false,
      accepted() {},
      refused() {},
      hold: store(result.held),
      deadLetter: store(result.dead),
      end: ({ original }) => pending.delete(original.packetId),
    };
    machine.connected(port, new Set([...pending.keys()].filter((id) => pending.get(id).dup)));
    for (const [packetId, message] of pending) {
      if (!isOffered(packetId, result)) continue;
      const packet = { ...message, packetId, qos: 1, payload: { length: bytesOf(packetId) } };
      message.dup = true;
      machine.offer(packet, packet, false, now);
    }
    for (const end = now + 60_000; now < end && pending.size > 0; now++) {
      machine.pump(now);
      const packetId = wire.shift();
      if (packetId === undefined) now = Math.min(machine.wakeAt(now), end) - 1;
      else if (breaks()) break;
      else if (packetId === 'ping') machine.pinged();
      else {
        const reason = answer(packetId, connection, now);
        if (reason === 'close') break;
        if (reason === 0) result.delivered.push(packetId);
        machine.answered({ type: 'puback', packetId, reason }, now);
      }
    }
    now += closeMs;
    now += machine.closed('peer', now).delayMs ?? 1000;
    result.connections++;
  }
  return result;
}

const ids = (count) => Array.from({ length: count }, (_, at) => at + 1);

test.each([0.01, 0.03, 0.1, 0.3, 0.6])(
  'a link that breaks after %f of the packets costs no message or order',
  (rate) => {
    const random = new SeededRandom(seed);
    for (let round = 0; round < 100; round++) {
      const names = ids(200).map((id) => `${id % (1 + (round % 3))}`);
      const { delivered, dead, held } = play(names, { breaks: () => random.next() < rate, connections: 100_000 });
      expect([dead, held]).toEqual([[], []]);
      const byName = (all) => Object.groupBy(all, (id) => names[id - 1]);
      expect(byName(delivered)).toEqual(byName(ids(200)));
    }
  },
);

test('only the messages that always end the connection are given up or held, also after the broker has failed on all', () => {
  const someIds = fc.uniqueArray(fc.integer({ min: 1, max: 9 }), { maxLength: 5 });
  fc.assert(
    fc.property(someIds, fc.nat(80), fc.constantFrom(1, 3, 30), (bad, until, names) => {
      const answer = (id, connection) => (connection < until || bad.includes(id) ? 'close' : 0);
      const { delivered, dead, held } = play(
        ids(30).map((id) => `${id % names}`),
        { answer },
      );
      expect([[...dead, ...held].sort(), delivered.length]).toEqual([bad.toSorted(), 30 - bad.length]);
    }),
  );
});

test('a broker that closes on every message gets none blamed, unless dropRefusedAfterMs is set', () => {
  expect(play(['a', 'a', 'b'], { answer: () => 'close', connections: 3000 }).pending.size).toBe(3);
  expect(play(['a', 'a', 'b'], { answer: () => 'close', limitMs: 60_000 }).dead.sort()).toEqual([1, 2, 3]);
});

test('the messages behind one that ends connections are held if they fill the window', () => {
  expect(play(Array(200).fill('a'), { answer: () => 'close', connections: 60 })).toMatchObject({
    held: ids(200).slice(2),
    dead: [],
  });
});

test.each([
  ['kept while their name passes at a limited rate', 'a', false],
  ['given up while only other names pass', 'b', true],
])('many messages that exceed a quota are %s', (_, passing, isFinal) => {
  let passedAt = 0;
  const answer = (id, _, now) => {
    if (id <= 200 || now < passedAt + 500) return 0x97;
    passedAt = now;
    return 0;
  };
  const { dead } = play([...Array(200).fill('a'), ...Array(50).fill(passing)], { answer, connections: 1 });
  expect(dead.length > 0).toBe(isFinal);
});

test.each([0.3, 0.55])(
  'a link that carries pings, and breaks at %f of the large messages, costs no message or order',
  (rate) => {
    const random = new SeededRandom(seed);
    for (let round = 0; round < 100; round++) {
      const answer = () => (random.next() < rate ? 'close' : 0);
      expect(play(Array(100).fill('a'), { answer, bytesOf: () => 50_000 }).delivered).toEqual(ids(100));
    }
  },
);

test('after the first message that is too large, the further ones are given up without holding their name', () => {
  const isLarge = (id) => id % 20 < 10;
  const result = play(Array(100).fill('a'), {
    answer: (id) => (isLarge(id) ? 'close' : 0),
    bytesOf: (id) => (isLarge(id) ? 5000 : 10),
  });
  expect(result).toMatchObject({
    dead: ids(100).filter(isLarge),
    delivered: ids(100).filter((id) => !isLarge(id)),
    held: [],
  });
});

test.each([
  ['size', 5000, 'b'],
  ['name', 10, 'a'],
])(
  'a message that was given up for its %s makes no dead letters when the other broker fails on all',
  (_, bytes, name) => {
    let failsUntil = 0;
    const answer = (id, connection) => {
      if (id > 3) failsUntil ||= connection + 12;
      return id === 1 || connection < failsUntil ? 'close' : 0;
    };
    const names = ['a', 'c', 'c', ...Array(10).fill(name)];
    const bytesOf = (id) => (names[id - 1] === 'c' ? 10 : bytes);
    const result = play(names, { answer, bytesOf, isOffered: (id, { dead }) => id <= 3 || dead.length > 0 });
    expect(result).toMatchObject({ dead: [1], held: [], delivered: ids(13).slice(1) });
  },
);

test('messages above a limit that was lowered are given up without holding their name', () => {
  const isLarge = (id) => id <= 6;
  const result = play(Array(12).fill('a'), {
    answer: (id) => (id > 1 && isLarge(id) ? 'close' : 0),
    bytesOf: (id) => (isLarge(id) ? 5000 : 10),
    connections: 5 * 25,
    isOffered: (id, { delivered }) => id === 1 || delivered.length > 0,
  });
  expect([result.dead.toSorted(), result.held]).toEqual([[2, 3, 4, 5, 6], []]);
});

test('the message that tests the other broker overtakes no valid one', () => {
  const result = play(Array(4).fill('a'), {
    answer: (id) => (id === 1 ? 'close' : 0),
    bytesOf: (id) => [300, 400, 100, 10][id - 1],
  });
  expect(result).toMatchObject({ dead: [1], delivered: [2, 3, 4] });
});

test('a broker that limits its rate by closing gets at most three connections a second, after the first message', () => {
  const attempts = [];
  let passedAt = 0;
  const answer = (id, _, now) => {
    if (id > 1) attempts.push(now);
    if (now < passedAt + 10_000) return 'close';
    passedAt = now;
    return 0;
  };
  const { delivered, dead } = play(Array(10).fill('a'), { answer });
  expect([delivered.toSorted((a, b) => a - b), dead]).toEqual([ids(10), []]);
  const late = attempts.filter((at) => at > 21_000);
  expect(late.length / ((late.at(-1) - late[0]) / 1000)).toBeLessThanOrEqual(3);
});

test('after a limit was lowered while connected, the size is blamed if the name has small messages too', () => {
  const result = play([...Array(11).fill('a'), ...Array(200).fill('b')], {
    answer: (id) => (id > 1 && id < 11 ? 'close' : 0),
    bytesOf: (id) => (id < 11 ? 5000 : 10),
    isOffered: (id, { connections }) => id <= 11 + connections,
    closeMs: 10,
  });
  expect([result.dead, result.held]).toEqual([ids(10).slice(1), []]);
});

test('a name that begins to end connections is held, even if its messages are the largest', () => {
  const result = play([...Array(10).fill('a'), ...Array(200).fill('b')], {
    answer: (id) => (id > 1 && id <= 10 ? 'close' : 0),
    bytesOf: (id) => (id <= 10 ? 400 + id * (id === 1 ? 20 : -1) : 10),
    isOffered: (id, { connections }) => id <= 10 + connections,
    closeMs: 10,
  });
  expect([result.dead, result.held]).toEqual([[2, 3], ids(10).slice(3)]);
});

test.each([1, 0])('a name waits only briefly for smaller suspects, after %i of its messages have passed', (before) => {
  const [passes, closings] = [[0], []];
  const isBad = (id) => id > before && id <= 10 + before;
  play([...Array(before).fill('b'), ...ids(10).map(String), ...Array(300).fill('b')], {
    answer: (id, _, now) => (isBad(id) ? closings.push(now) && 'close' : passes.push(now) && 0),
    bytesOf: (id) => (isBad(id) ? 300 : 400),
    isOffered: (id, { connections }) => id <= 11 + connections,
    closeMs: 10,
  });
  // after the last closing, the connection lasts and offers nothing
  const gaps = passes.slice(1).flatMap((at, last) => (passes[last] < closings.at(-1) ? at - passes[last] : []));
  expect(Math.max(...gaps)).toBeLessThan(20_000);
});

test.each([
  [0, 20_000],
  [50, 100_000],
])('oversized messages with many names, %i bytes apart, delay another name only briefly', (step, totalMs) => {
  const [closings, passes] = [[], []];
  const answer = (id, _, now) => {
    (id <= 40 ? closings : passes).push(now);
    return id <= 40 ? 'close' : 0;
  };
  const result = play([...ids(40).map(String), ...Array(900).fill('small')], {
    answer,
    bytesOf: (id) => (id <= 40 ? 5000 - id * step : 10),
    // one at a time, as from a steady publisher
    isOffered: (id, { connections }) => id <= 40 + connections,
    closeMs: 10,
  });
  expect(result.dead).toEqual(ids(40));
  expect(passes[0]).toBeLessThan(3000);
  expect(closings.at(-1)).toBeLessThan(totalMs);
});

test('a size is no longer blamed once the link has failed by itself', () => {
  let [idleAt, failures] = [undefined, 0];
  const result = play(['a', 'a', ...Array(60).fill('b')], {
    answer: (id) => (id === 1 || (id === 2 && failures++ < 8) ? 'close' : 0),
    bytesOf: (id) => (id <= 2 ? 5000 : 10),
    // the first connection after the verdict has nothing to send, and ends
    isOffered: (id, { dead, connections }) => {
      if (dead.length === 0) return id !== 2 && id <= 2 + connections;
      idleAt ??= connections;
      return connections > idleAt && id <= 2 + connections;
    },
    closeMs: 10,
  });
  expect([result.dead, result.pending.size]).toEqual([[1], 0]);
});
