import { StorageError } from '@robustmq/core';
import { afterEach, describe, expect, it } from 'vitest';
import { closeWorlds, World } from './world.ts';

afterEach(closeWorlds);

const add = { id: 'a', add: 1 };

describe('A response', () => {
  it('waits until the writes of its own command and of all earlier commands are stored', async () => {
    const { promise: opened, resolve: open } = Promise.withResolvers();
    let isBlocked = false;
    const host = await new World().host({ faults: { append: (call) => (isBlocked ? opened.then(call) : call()) } });
    await host.run(add);
    await host.until(() => host.answers.length === 1);
    isBlocked = true;
    for (const command of [add, { id: 'a' }, { id: 'b' }, add, { id: 'a' }]) await host.run(command);
    await new Promise((resolve) => setTimeout(resolve, 20));
    expect(host.answers).toEqual([{ id: 'a', now: 1 }]);
    open();
    await host.until(() => host.answers.length === 6);
    expect(host.answers.map(({ now }) => now)).toEqual([1, 2, 2, 0, 3, 3]);
  });

  it('fails for all waiters when the append fails, and the state is reloaded from the log', async () => {
    for (const applied of [false, true]) {
      let failing = false;
      const failure = (code) =>
        Promise.reject(new StorageError(code, 'the disk is not responding', { retryable: true }));
      const faults = {
        append: async (call) => {
          if (!failing) return call();
          if (applied) await call();
          return failure('IO_ERROR');
        },
        recover: (call) => (failing ? failure('IO_ERROR') : call()),
      };
      const host = await new World().host({ faults, tuning: { recoverTimeoutMs: 30 } });
      await host.run(add);
      await host.run({ id: 'w', wait: true });
      await host.until(() => host.answers.length === 1);
      failing = true;
      await host.run(add);
      await host.run({ id: 'a' });
      await host.until(() => host.answers.length === 4);
      const failed = { failure: 'COORDINATOR_LOADING' };
      expect(host.answers.slice(1)).toEqual([
        { id: 'a', now: 2, ...failed },
        { id: 'a', now: 2, ...failed },
        { id: 'w', waited: true, ...failed },
      ]);
      expect(() => host.coordinator.runOn(0, add)).toThrow(expect.objectContaining({ code: 'COORDINATOR_LOADING' }));
      failing = false;
      expect(await host.state()).toEqual({ a: applied ? '2' : '1' });
    }
  });

  it('is delayed while the disk is full', async () => {
    let full = true;
    let refusals = 0;
    const append = (call) => {
      if (!full) return call();
      refusals++;
      return Promise.reject(new StorageError('DISK_FULL', 'no space left'));
    };
    const host = await new World().host({ faults: { append } });
    await host.run(add);
    await expect.poll(() => refusals).toBeGreaterThan(1);
    expect(host.answers).toEqual([]);
    full = false;
    await host.until(() => host.answers.length === 1);
    expect(host.answers).toEqual([{ id: 'a', now: 1 }]);
  });
});

describe('A command', () => {
  it('is refused when too many are waiting for the log, and accepted ones are still answered', async () => {
    const { promise: opened, resolve: open } = Promise.withResolvers();
    const host = await new World().host({ faults: { append: (call) => opened.then(call) } });
    await host.run(add);
    let taken = 1;
    const fill = () => {
      for (; taken < 100_000; taken++) host.coordinator.runOn(0, { id: 'a', add: 1 });
    };
    expect(fill).toThrow(expect.objectContaining({ code: 'BACKPRESSURE', retryable: true }));
    open();
    await host.until(() => host.answers.length === taken);
    expect(await host.state()).toEqual({ a: String(taken) });
  });

  it('can wait for the state to load, in call order and with a timeout', async () => {
    const world = new World();
    const first = await world.host();
    await first.run(add);
    await first.until(() => first.answers.length === 1);
    const { promise: opened, resolve: open } = Promise.withResolvers();
    const { coordinator } = await world.host({ faults: { recover: (call) => opened.then(call) } });
    await coordinator.loading(0, 1);
    expect(() => coordinator.runOn(0, add)).toThrow(expect.objectContaining({ code: 'COORDINATOR_LOADING' }));
    const order = [];
    const waits = [1, 2, 3].map((call) => coordinator.loading(0, 60_000).then(() => order.push(call)));
    open();
    await Promise.all(waits);
    expect(order).toEqual([1, 2, 3]);
    expect(coordinator.loading(0, 1)).toBeUndefined();
    coordinator.runOn(0, add);
  });

  it('is served soon after a disk error has failed the load of its state', async () => {
    const world = new World();
    const first = await world.host();
    await first.run(add);
    await first.until(() => first.answers.length === 1);
    let calls = 0;
    const recover = (call) => (calls++ === 0 ? Promise.reject(new StorageError('IO_ERROR', 'EIO')) : call());
    const host = await world.host({ faults: { recover } });
    await host.coordinator.loading(0, 30_000);
    expect(await host.state()).toEqual({ a: '1' });
    expect(calls).toBeGreaterThan(1);
  });

  it('whose records exceed the batch limit changes nothing', async () => {
    const host = await new World().host();
    await host.run(add);
    expect(() => host.coordinator.runOn(0, { id: 'b', add: 1, pad: 1024 * 1024 })).toThrow(
      expect.objectContaining({ code: 'BATCH_TOO_LARGE' }),
    );
    await host.run({ id: 'b', add: 1, pad: 1000 * 1024 });
    expect(Object.keys(await host.state())).toContain('b');
  });
});

describe('A shard that another node takes over', () => {
  it('keeps every acknowledged change, and the former owner stops serving it', async () => {
    const world = new World();
    const first = await world.host();
    for (let i = 0; i < 5; i++) await first.run(add);
    await first.run({ id: 'w', wait: true });
    await first.until(() => first.answers.length === 5);
    const second = await world.host();
    expect(await second.state()).toEqual({ a: '5' });

    await first.run(add);
    await first.until(() => first.answers.length === 7);
    const gone = { failure: 'NOT_COORDINATOR' };
    expect(first.answers.slice(5)).toEqual([
      { id: 'a', now: 6, ...gone },
      { id: 'w', waited: true, ...gone },
    ]);
    expect(() => first.coordinator.runOn(0, add)).toThrow(expect.objectContaining({ code: 'NOT_COORDINATOR' }));
    expect(first.coordinator.shards()).not.toContain(0);

    await second.run(add);
    expect(await second.state()).toEqual({ a: '6' });
  });

  it('loses no acknowledged change and applies none twice, whenever the takeover happens', async () => {
    for (let moment = 0; moment < 12; moment++) {
      const world = new World();
      const first = await world.host();
      const taken = first.until(() => first.answers.length > moment).then(() => world.host());
      let given = 0;
      for (; first.coordinator.shards().includes(0); given++) {
        await first.run(add);
        if (given % 3 === 0) await new Promise((resolve) => setImmediate(resolve));
      }
      const second = await taken;
      for (let i = 0; i < 5; i++) await second.run(add);
      const { a } = await second.state();
      const answered = [...first.answers, ...second.answers].filter(({ now, failure }) => now && !failure);
      const numbers = answered.map(({ now }) => now);
      expect(new Set(numbers).size).toBe(numbers.length);
      expect(Number(a)).toBe(Math.max(...numbers));
      expect(numbers.length).toBeGreaterThan(moment);
      expect(Number(a)).toBeLessThanOrEqual(given + 5);
    }
  });
});
