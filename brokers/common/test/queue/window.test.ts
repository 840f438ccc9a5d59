import { expect, test } from 'vitest';
import { Window } from '../../src/queue/window.ts';

const terms = { consumer: 'c', max: 10, until: 1000, maxDeliveries: 3, room: 10 };

test.each(['found', 'gone', 'skipped'])(
  'a slow consumer that has %s an earlier letter leaves the later retry alone',
  (what) => {
    const window = new Window(10);
    const take = (retried) => window.takeRetried({ found: [], gone: [], skipped: [], ...retried }, terms);
    const retry = (letterOffset) => {
      window.retry(5, { topicId: 'dead', shard: 0, offset: letterOffset }, undefined);
      return window.deliverableRetried(10, true);
    };
    const earlier = retry(0);
    expect(take({ found: earlier })).toMatchObject([{ offset: 5, deliveries: 1 }]);
    window.settle('c', 5, 'reject');
    window.deadLettered(5, undefined);
    const later = retry(1);
    expect([take({ [what]: earlier }), window.lost]).toEqual([[], 0]);
    expect(take({ found: later })).toMatchObject([{ offset: 5, deliveries: 1 }]);
  },
);
