import assert from 'node:assert/strict';
import { once } from 'node:events';
import mqttPacket from 'mqtt-packet';
import { dial } from '../../../test/support/dial.ts';
import type { Ports } from '../../../test/support/server-process.ts';
import { CONNACK, Frames, PUBACK, PUBLISH, SUBACK } from '../../support/mqtt-frames.ts';
import { each, fetchAdminPages, type Job } from './job.ts';

const FILTERS = 10;
const PAYLOAD = Buffer.alloc(200, 'x');

export const clients: Job = {
  what: `connected MQTT clients with ${FILTERS} subscriptions each`,
  typicalCount: 1000,
  steps(count, ports) {
    const devices: Device[] = [];
    const make = () =>
      each(count, async (at) => {
        devices[at] = await Device.subscribed(ports(), at, true);
      });
    const all = (work: (device: Device, at: number) => Promise<unknown>) =>
      each(count, (at) => work(devices[at] ?? assert.fail('not connected'), at));
    return {
      make,
      write: () => all((device, at) => device.publish(`status/${at}`)),
      async read() {
        await writeToEach(ports(), count);
        await all((device) => device.next(PUBLISH));
      },
      list: () => fetchAdminPages(ports(), '/api/v1/clients'),
      restart: make,
      delete: () => all((device) => device.leave()),
    };
  },
};

export const sessions: Job = {
  what: `persistent MQTT sessions with ${FILTERS} subscriptions each`,
  typicalCount: 1000,
  steps(count, ports) {
    // all reconnect at once, so the node reads for them together
    const read = async (): Promise<void> => {
      const served: Promise<void>[] = [];
      await each(count, async (at) => {
        const device = await Device.open(ports(), `device-${at}`, false);
        served.push(device.next(PUBLISH).then(() => device.leave()));
      });
      await Promise.all(served);
    };
    return {
      make: () => each(count, async (at) => (await Device.subscribed(ports(), at, false)).leave()),
      write: () => writeToEach(ports(), count),
      read,
      list: () => fetchAdminPages(ports(), '/api/v1/sessions'),
      restart: () => writeToEach(ports(), count).then(read),
      delete: () => each(count, async (at) => (await Device.open(ports(), `device-${at}`, true)).leave()),
    };
  },
};

async function writeToEach(ports: Ports, count: number): Promise<void> {
  const writers: Device[] = [];
  await each(count, async (at, lane) => {
    writers[lane] ??= await Device.open(ports, `writer-${lane}`, true);
    await writers[lane].publish(`device/${at}/${at % FILTERS}`);
  });
  for (const writer of writers) await writer.leave();
}

/** An MQTT client that uses QoS 1, one packet at a time. */
class Device {
  readonly #socket: ReturnType<typeof dial>;
  readonly #receivedTypes: number[] = [];
  #wake = (): void => {};

  static async open({ mqtt }: Ports, clientId: string, clean: boolean): Promise<Device> {
    const device = new Device(mqtt);
    device.#send({ cmd: 'connect', clientId, protocolVersion: 4, clean, keepalive: 0 });
    await device.next(CONNACK);
    return device;
  }

  static async subscribed(ports: Ports, at: number, clean: boolean): Promise<Device> {
    const device = await Device.open(ports, `device-${at}`, clean);
    const topics = Array.from({ length: FILTERS }, (_, filter) => `device/${at}/${filter}`);
    device.#send({ cmd: 'subscribe', messageId: 1, subscriptions: topics.map((topic) => ({ topic, qos: 1 })) });
    await device.next(SUBACK);
    return device;
  }

  private constructor(port: number) {
    const frames = new Frames((type, messageId) => {
      if (type === PUBLISH) this.#send({ cmd: 'puback', messageId });
      this.#receivedTypes.push(type);
      this.#wake();
    });
    this.#socket = dial(port).on('data', (bytes: Buffer) => frames.push(bytes));
    this.#socket.on('error', () => {}).on('close', () => this.#wake());
  }

  async publish(topic: string): Promise<void> {
    this.#send({ cmd: 'publish', topic, payload: PAYLOAD, qos: 1, messageId: 1, dup: false, retain: false });
    await this.next(PUBACK);
  }

  async next(type: number): Promise<void> {
    while (!this.#receivedTypes.includes(type)) {
      assert(!this.#socket.destroyed, `the connection closed before a packet of type ${type} arrived`);
      await new Promise<void>((resolve) => (this.#wake = resolve));
    }
    this.#receivedTypes.splice(this.#receivedTypes.indexOf(type), 1);
  }

  /** Lets the node close the connection first, or this side would run out of ports. */
  async leave(): Promise<void> {
    this.#send({ cmd: 'disconnect' });
    await once(this.#socket, 'close');
  }

  #send(packet: mqttPacket.Packet): void {
    this.#socket.write(mqttPacket.generate(packet));
  }
}
