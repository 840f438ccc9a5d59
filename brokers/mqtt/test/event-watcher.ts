import { shardOf } from '@robustmq/broker-common/internal/topics';
import { readAll } from '../../../core/test/storage/harness.ts';
import { Peer } from './peer.ts';

export const PRESENCE_TOPIC = '__robust.mqtt.presence';

/** A client that is subscribed to client events, except for its own. */
export async function watchEvents(port, filter = '$SYS/brokers/+/clients/#') {
  const id = `watcher-${port}`;
  const peer = await Peer.connect(port, id, { keepalive: 0 });
  const granted = await peer.subscribe(filter);
  /** The next event's fields, with its topic name as `name`. */
  const next = async () => {
    for (;;) {
      const packet = await peer.next(20_000);
      if (packet.cmd !== 'publish') throw new Error(`no event: ${JSON.stringify(packet)}`);
      const event = { name: packet.topic, ...JSON.parse(packet.payload) };
      if (!event.clientid.startsWith('watcher-')) return event;
    }
  };
  const take = async (count) => {
    const events = [];
    while (events.length < count) events.push(summaryOf(await next()));
    return events;
  };
  return { peer, granted, next, take };
}

/** A client's records in the presence topic. */
export async function presenceOf(storage, client) {
  const topic = await storage.internalTopic(PRESENCE_TOPIC);
  const lines = await readAll(storage.shard(topic, shardOf(Buffer.from(client), topic.shards)));
  const events = lines.map((line) => JSON.parse(line.slice(line.indexOf(':') + 1)));
  return events.filter(({ clientid }) => clientid === client).map(summaryOf);
}

export function summaryOf({ clientid, node, event, reason }) {
  return `${clientid}@${node} ${reason ?? event}`;
}
