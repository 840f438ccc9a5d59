import { expect, test } from 'vitest';
import { DAY_MS } from '../src/days.ts';
import { GRACE_MS, openWorld } from './world.ts';

test.each(['replace', 'delete'])(
  "a stream keeps its position when an idle table's last change is a %s",
  async (last) => {
    const { store, storage, clock, create, append, start } = await openWorld();
    const snapshots = () => store.metadata('t').snapshots;
    await create('t');
    await start();
    do {
      await append('t', ['value']);
      await clock.advance(1000);
    } while (snapshots().at(-1).summary.operation !== 'replace');
    if (last === 'delete') {
      await append('t', ['old'], { timestamp: clock.wall() - 9 * DAY_MS });
      await clock.advance(3 * GRACE_MS);
      await storage.alterTopic('t', { table: { retention: DAY_MS } });
      await clock.advance(2000);
    }
    expect(snapshots().at(-1).summary.operation).toBe(last);
    const values = store.values('t');

    // like Spark, this reader only stops at appends
    for (let pause = 0; pause < 4; pause++) {
      const position = snapshots().findLast(({ summary }) => summary.operation === 'append');
      await clock.advance(GRACE_MS - 1000);
      expect(snapshots()).toContainEqual(position);
    }
    expect([snapshots().length, store.values('t'), store.unused('t')]).toEqual([1, values, []]);
    const { requests } = store;
    await clock.advance(3 * GRACE_MS);
    expect(store.requests).toBe(requests);
  },
);
