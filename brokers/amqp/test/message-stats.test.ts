import { expect, test } from 'vitest';
import { MessageStats } from '../src/management/message-stats.ts';

test("the rate and samples of a queue's length come from the lengths that requests saw", () => {
  let now = 0;
  const stats = new MessageStats({ clock: { monotonic: () => now, wall: () => now } });
  const queue = {};
  const details = (messages, maxAgeMs) => stats.lengthDetails(queue, { messages }, maxAgeMs).messages_details;
  expect(details(30, 0)).toEqual({ rate: 0 });
  now = 10_000;
  expect(details(10, 60_000)).toEqual({
    rate: -2,
    samples: [
      { sample: 10, timestamp: 10_000 },
      { sample: 30, timestamp: 0 },
    ],
  });
  now = 20_000;
  expect(details(20, 1000)).toEqual({ rate: 1, samples: [{ sample: 20, timestamp: 20_000 }] });
});
