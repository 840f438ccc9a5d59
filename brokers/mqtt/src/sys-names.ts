import type { Clock } from '@robustmq/core';
import { CORE_VERSION } from '@robustmq/core/internal/runtime';
import type { LiveFeed } from './fanout/live-feed.ts';
import { LoadAverage } from './load-average.ts';
import type { RetainedMessages } from './retained/retained-messages.ts';
import { SysTopics } from './sys-topics.ts';
import type { Flow, Traffic } from './traffic.ts';

const VERSION = `RobustMQ ${CORE_VERSION}`;

export interface SysSources {
  readonly clock: Clock;
  readonly traffic: Traffic;
  readonly feed: LiveFeed;
  readonly retained: Pick<RetainedMessages, 'count'>;
  clients(): number;
}

/** The subset of mosquitto's `$SYS/broker` names that this broker provides. */
export function sysTopics({ clock, traffic, feed, retained, clients }: SysSources): SysTopics {
  const since = clock.monotonic();
  let peak = 0;
  const currentClients = (): number => {
    peak = Math.max(peak, clients());
    return clients();
  };
  return new SysTopics(clock, {
    'broker/version': () => VERSION,
    'broker/uptime': () => `${Math.floor((clock.monotonic() - since) / 1000)} seconds`,
    'broker/clients/connected': currentClients,
    'broker/clients/active': currentClients,
    'broker/clients/maximum': () => Math.max(peak, currentClients()),
    ...flow(clock, 'messages', 'messages', traffic.packets),
    ...flow(clock, 'publish/messages', 'publish', traffic.messages),
    ...flow(clock, 'bytes', 'bytes', traffic.bytes),
    'broker/subscriptions/count': () => feed.subscriptions,
    'broker/retained messages/count': () => retained.count,
  });
}

/** Totals received and sent since startup, and their per-minute averages. */
function flow(clock: Clock, total: string, load: string, flow: Flow): Record<string, () => string | number> {
  const names: Record<string, () => string | number> = {};
  for (const direction of ['received', 'sent'] as const) {
    names[`broker/${total}/${direction}`] = () => flow[direction].value;
    for (const minutes of [1, 5, 15]) {
      const average = new LoadAverage(clock, flow[direction], minutes);
      names[`broker/load/${load}/${direction}/${minutes}min`] = () => average.read();
    }
  }
  return names;
}
