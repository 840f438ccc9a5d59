import { once } from 'node:events';
import { parentPort } from 'node:worker_threads';
import mqttPacket from 'mqtt-packet';
import { TLS_PORTS } from '../../../test/support/dial.ts';
import { PUBACK } from '../../support/mqtt-frames.ts';
import { paced } from '../../support/paced.ts';
import { RawMqttClient } from '../../support/raw-mqtt-client.ts';

/** A QoS 1 payload ends with the time at which it was sent. */
export const TIME_BYTES = 8;

export interface MqttShape {
  readonly qos: 0 | 1;
  readonly publishers: number;
  readonly subscribers: number;
  /** Of a payload; 200 if omitted. */
  readonly bytes?: number;
  /** Messages per second across all publishers. If omitted, they publish at full speed. */
  readonly rate?: number;
  /** Maximum unacknowledged PUBLISH packets per publisher; 100 if omitted. */
  readonly window?: number;
  /** Clients combine their packets into few write calls. */
  readonly isBuffered?: boolean;
}

export interface PublishJob extends MqttShape {
  readonly port: number;
  readonly isSecure: boolean;
  readonly topic: string;
  readonly seconds: number;
}

export interface Published {
  readonly sent: number;
  /** By {@link sharedNow}. */
  readonly began: number;
}

parentPort?.on('message', async (job: PublishJob) => parentPort?.postMessage(await publish(job)));

/** Milliseconds that can be compared between threads. */
export function sharedNow(): number {
  return performance.timeOrigin + performance.now();
}

/** Connects all publishers, and then publishes for the job's duration. */
export async function publish(job: PublishJob): Promise<Published> {
  if (job.isSecure) TLS_PORTS.add(job.port);
  const publishers = await Promise.all(Array.from({ length: job.publishers }, (_, at) => connect(job, at)));
  const began = sharedNow();
  const counts = await Promise.all(publishers.map((run) => run(began + job.seconds * 1000)));
  return { sent: counts.reduce((sum, count) => sum + count, 0), began };
}

/** Returns a function that publishes, disconnects and resolves to the number of messages. */
async function connect(job: PublishJob, at: number): Promise<(endAt: number) => Promise<number>> {
  const { topic, qos, rate, bytes = 200, window = 100, isBuffered = false } = job;
  let sent = 0;
  let acknowledged = 0;
  let wake = (): void => {};
  const peer = await RawMqttClient.open(job.port, `${topic}/p${at}`, (type) => {
    if (type !== PUBACK) return;
    acknowledged++;
    wake();
  });
  peer.isBuffered = isBuffered;
  const payload = Buffer.alloc(bytes, 'x');
  const packets = Array.from({ length: window * 2 }, (_, id) =>
    mqttPacket.generate({ cmd: 'publish', topic, payload, qos, messageId: id + 1, dup: false, retain: false }),
  );
  const sendNext = (): boolean => {
    const packet = packets[sent++ % packets.length] ?? payload;
    if (qos > 0) packet.writeDoubleLE(sharedNow(), packet.length - TIME_BYTES);
    return peer.send(packet);
  };
  const nextAck = (): Promise<void> => new Promise((resolve) => (wake = resolve));
  return async (endAt) => {
    if (rate !== undefined) await paced(rate / job.publishers, job.seconds, () => void sendNext());
    else
      while (sharedNow() < endAt) {
        if (!sendNext()) await once(peer.socket, 'drain');
        while (qos > 0 && sent - acknowledged >= window) await nextAck();
      }
    while (qos > 0 && acknowledged < sent) await nextAck();
    // a broker may drop unread packets when it sees the end of the stream, so the broker closes first
    peer.write({ cmd: 'disconnect' });
    return sent;
  };
}
