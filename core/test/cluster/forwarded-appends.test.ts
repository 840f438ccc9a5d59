import { expect, it } from 'vitest';
import { ForwardedAppends } from '../../src/cluster/forwarded-appends.ts';
import { VirtualClock } from '../../src/testing.ts';
import { batch } from '../storage/harness.ts';

it('after an engine change, a forwarded append waits for those on the former connection', async () => {
  const clock = new VirtualClock();
  const sent = [];
  let instance = 'warm';
  const { signal } = new AbortController();
  const appends = new ForwardedAppends({
    where: 'orders/0',
    clock,
    signal,
    counters: { forwarded: { value: 0 }, forwardedAgain: { value: 0 } },
    timeoutMs: 10_000,
    route: () => ({ moved: signal, append: () => new Promise((answer) => sent.push({ instance, answer })) }),
    instance: () => instance,
    allocateProducerId: async () => 1,
  });
  const append = async () => {
    void appends.append([batch(['order'])], undefined);
    await clock.advance(1);
  };
  const answer = async (base) => {
    sent[base].answer({ base });
    await clock.advance(1);
  };
  // the first answer opens the window
  await append();
  await answer(0);
  await append();
  await append();
  instance = 'cold';
  await append();
  await answer(1);
  expect(sent.map((one) => one.instance)).toEqual(['warm', 'warm', 'warm']);
  await answer(2);
  expect(sent.map((one) => one.instance)).toEqual(['warm', 'warm', 'warm', 'cold']);
});
