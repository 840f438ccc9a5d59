import type { Topic } from '@robustmq/core';
import type { LateRouter, UndatedRecord } from '../topics/late-appends.ts';
import type { TopicMapping } from './mapping/mapping.ts';
import type { Route } from './mapping/router.ts';
import type { Naming } from './mapping/rule-set.ts';
import type { Message } from './message/message.ts';
import { fromRecord, type RecordAsMessage, toRecord } from './message/record.ts';

/** `route` is that of a new message. */
export function lateRouter(mapping: TopicMapping, route: (message: Message) => Route | Promise<Route>): LateRouter {
  return {
    knows: ({ name }) => mapping.topics.has(name),
    nameOf: (topic, record, place) =>
      read(topic, record, place === undefined ? mapping : mapping.at(place.shard, place.offset))?.message.topic,
    async reroute({ topic, record, name }) {
      const known = read(topic, record, { nameOf: () => name, stores: () => false });
      if (known === undefined) return undefined;
      const { topic: target, destination } = await route(known.message);
      return {
        topic: target,
        record: toRecord(known.message, destination, known.client),
        isMapped: destination.isMapped,
      };
    },
  };
}

function read(
  topic: Topic,
  record: UndatedRecord,
  naming: Pick<Naming, 'nameOf' | 'stores'>,
): RecordAsMessage | undefined {
  return fromRecord(topic, { headers: [], ...record, timestamp: 0 }, naming);
}
