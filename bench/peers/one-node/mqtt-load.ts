import { once } from 'node:events';
import type { Socket } from 'node:net';
import { Worker } from 'node:worker_threads';
import { TLS_PORTS } from '../../../test/support/dial.ts';
import { Latencies } from '../../support/latencies.ts';
import type { Outcome } from '../../support/load.ts';
import { PUBLISH, SUBACK } from '../../support/mqtt-frames.ts';
import { RawMqttClient } from '../../support/raw-mqtt-client.ts';
import { type MqttShape, type Published, type PublishJob, publish, sharedNow, TIME_BYTES } from './mqtt-publishers.ts';

let runs = 0;
/** Kept between runs, so that its code stays optimized. */
let worker: Worker | undefined;

/** Publishes for `seconds`, then waits until all messages have arrived or delivery stops. */
export async function mqttLoad(port: number, shape: MqttShape, seconds: number): Promise<Outcome> {
  const { qos, publishers, subscribers, isBuffered = false } = shape;
  const topic = `bench/${++runs}`;
  const sockets: Socket[] = [];
  const latencies = new Latencies();
  let received = 0;
  const subscribed = Array.from({ length: subscribers }, async (_, at) => {
    const peer = await RawMqttClient.open(port, `${topic}/s${at}`, (type, packetId, bytes, end) => {
      if (type !== PUBLISH) return;
      if (packetId > 0) peer.acknowledge(packetId);
      if (qos > 0 && at === 0) latencies.add(sharedNow() - bytes.readDoubleLE(end - TIME_BYTES));
      received++;
    });
    peer.isBuffered = isBuffered;
    sockets.push(peer.socket);
    peer.write({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic, qos }] });
    await peer.waitFor(SUBACK);
  });
  await Promise.all(subscribed);
  const job = { ...shape, port, isSecure: TLS_PORTS.has(port), topic, seconds };
  // on a shared thread, the subscriber could acknowledge only once per round of all publishers
  const { sent, began } = await (publishers > 1 ? publishInWorker(job) : publish(job));
  const wanted = sent * subscribers;
  for (let before = -1; received < wanted && received > before;) {
    before = received;
    const until = performance.now() + 2000;
    while (received < wanted && performance.now() < until) await new Promise((resolve) => setTimeout(resolve, 5));
  }
  const took = (sharedNow() - began) / 1000;
  for (const socket of sockets) socket.destroy();
  return { amount: received, seconds: took, latencies, lost: wanted - received };
}

async function publishInWorker(job: PublishJob): Promise<Published> {
  worker ??= new Worker(new URL('./mqtt-publishers.ts', import.meta.url));
  worker.postMessage(job);
  const [published] = await once(worker, 'message');
  worker.unref();
  return published;
}
