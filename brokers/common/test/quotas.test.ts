import { VirtualClock } from '@robustmq/core/internal/testing';
import { describe, expect, test } from 'vitest';
import { QuotaTracker } from '../src/access/quotas.ts';

const alice = { user: 'alice', clientId: 'a', protocol: 'kafka' };

describe('quotas', () => {
  test('allow a burst of one second’s quota, then refill over time', async () => {
    const clock = new VirtualClock();
    const tracker = new QuotaTracker(clock);
    const meter = tracker.meter(alice);
    expect(meter.take({ bytesIn: 1e9 })).toBe(0);
    tracker.set([{ user: 'alice', bytesIn: 1000, messagesIn: 10 }]);
    expect(meter.take({ bytesIn: 1000 })).toBe(0);
    expect(meter.take({ bytesIn: 500 })).toBe(500);
    expect(meter.take({ bytesOut: 1e9 })).toBe(0);
    await clock.advance(1000);
    expect(meter.take({ bytesIn: 500, messagesIn: 1 })).toBe(0);
    expect(meter.take({ messagesIn: 19 })).toBe(1000);
  });

  test('apply the most specific match, separately for each user', () => {
    const tracker = new QuotaTracker(new VirtualClock());
    tracker.set([
      { user: 'alice', clientId: 'a', bytesIn: 1 },
      { user: 'alice', bytesIn: 10 },
      { user: '*', bytesIn: 100 },
      { clientId: 'b', bytesIn: 1000 },
      { user: '*', protocol: 'mqtt', bytesIn: 10_000 },
    ]);
    const expectRate = (of, bytesIn) => {
      const meter = tracker.meter({ ...alice, ...of });
      expect([meter.take({ bytesIn }), meter.take({ bytesIn })]).toEqual([0, 1000]);
    };
    expectRate({}, 1);
    expectRate({ clientId: 'c' }, 10);
    expectRate({ user: 'bob', clientId: 'c' }, 100);
    expectRate({ user: 'carol', clientId: 'b' }, 100);
    expectRate({ user: 'dave', protocol: 'mqtt' }, 10_000);
  });
});
