import { VirtualClock } from '@robustmq/core/internal/testing';
import { expect, it } from 'vitest';
import { ForwardedAppends } from '../../src/cluster/forwarded-appends.ts';
import { batch } from '../storage/harness.ts';

/** An owner that has accepted one append, and answers the others on demand. */
async function setup() {
  const clock = new VirtualClock();
  const sent = [];
  const topic = { instance: 'warm' };
  const { signal } = new AbortController();
  const appends = new ForwardedAppends({
    where: 'orders/0',
    clock,
    signal,
    counters: { forwarded: { value: 0 }, forwardedAgain: { value: 0 } },
    timeoutMs: 10_000,
    route: () => ({ moved: signal, append: () => new Promise((answer) => sent.push({ ...topic, answer })) }),
    instance: () => topic.instance,
    allocateProducerId: async () => 1,
  });
  const append = async (link) => {
    void appends.append([batch(['order'])], undefined, link);
    await clock.advance(1);
  };
  const answer = async (base) => {
    sent[base].answer({ base });
    await clock.advance(1);
  };
  // the first answer opens the window
  await append();
  await answer(0);
  return { clock, sent, topic, append, answer };
}

it('after an engine change, a forwarded append waits for those on the former connection', async () => {
  const { sent, topic, append, answer } = await setup();
  await append();
  await append();
  topic.instance = 'cold';
  await append();
  await answer(1);
  expect(sent.map((one) => one.instance)).toEqual(['warm', 'warm', 'warm']);
  await answer(2);
  expect(sent.map((one) => one.instance)).toEqual(['warm', 'warm', 'warm', 'cold']);
});

it('sends no append that would make the owner forget an unanswered one', async () => {
  const { sent, append, answer } = await setup();
  for (let i = 0; i < 6; i++) await append();
  await answer(2);
  expect(sent).toHaveLength(6);
  await answer(1);
  expect(sent).toHaveLength(7);
});

it('does not pipeline linked appends to an owner that may have forgotten the producer', async () => {
  const { clock, sent, append, answer } = await setup();
  await clock.advance(86_400_000);
  const previous = {};
  await append(previous);
  await append({ previous });
  expect(sent).toHaveLength(2);
  await answer(1);
  expect(sent).toHaveLength(3);
});
