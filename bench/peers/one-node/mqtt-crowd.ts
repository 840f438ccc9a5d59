import { Latencies } from '../../support/latencies.ts';
import type { Outcome } from '../../support/load.ts';
import { PUBLISH, SUBACK } from '../../support/mqtt-frames.ts';
import { paced } from '../../support/paced.ts';
import { RawMqttClient } from '../../support/raw-mqtt-client.ts';

const CLIENTS = 10_000;
const FILTERS = 10;
/** Number of concurrent connection attempts. */
const CONNECT_CONCURRENCY = 100;
const PAYLOAD = Buffer.alloc(200, 'x');

let runs = 0;

/** Connects many clients, each with its own subscriptions, and publishes to one of them at a time. */
export async function mqttCrowd(port: number, rate: number, seconds: number): Promise<Outcome> {
  const name = `crowd-${++runs}`;
  const latencies = new Latencies();
  const sentAt: number[] = [];
  let received = 0;
  const peers: RawMqttClient[] = [];
  let next = 0;
  const lane = async (): Promise<void> => {
    for (let at = next++; at < CLIENTS; at = next++) {
      const peer = await RawMqttClient.open(port, `${name}-${at}`, (type) => {
        if (type === PUBLISH) latencies.add(performance.now() - (sentAt[received++] ?? 0));
      });
      peers.push(peer);
      const subscriptions = Array.from({ length: FILTERS }, (_, each) => ({ topic: `${name}/${at}/${each}`, qos: 0 }));
      peer.write({ cmd: 'subscribe', messageId: 1, subscriptions });
      await peer.waitFor(SUBACK);
    }
  };
  await Promise.all(Array.from({ length: CONNECT_CONCURRENCY }, lane));
  await paced(rate, seconds, () => {
    const at = (sentAt.push(performance.now()) * 7919) % CLIENTS;
    peers[0]?.write({ cmd: 'publish', topic: `${name}/${at}/${at % FILTERS}`, payload: PAYLOAD, qos: 0 });
  });
  for (let waited = 0; received < sentAt.length && waited < 200; waited++)
    await new Promise((resolve) => setTimeout(resolve, 10));
  for (const { socket } of peers) socket.destroy();
  return { amount: received, seconds, latencies, lost: sentAt.length - received };
}
