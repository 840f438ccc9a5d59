import { once } from 'node:events';
import type { Socket } from 'node:net';
import mqttPacket, { type Packet } from 'mqtt-packet';
import { dial } from '../../../test/support/dial.ts';
import { Frames, PUBACK, PUBLISH } from '../../support/mqtt-frames.ts';
import { Counter, type Protocol } from './clients.ts';

const FIRST_ERROR_CODE = 0x80;

/** MQTT 5 with QoS 1. */
export const mqtt: Protocol = {
  burst: 100,
  errors: { denied: /reason 0x87$/, invalid: /reason 0x99$/ },
  lacks: ['transactions'],
  async connect(ports, topic, { isFiltered }) {
    const received = await subscribe(await open(ports.mqtt), topic, isFiltered === true);
    const socket = await open(ports.mqtt);
    const acknowledged = new Counter();
    const frames = new Frames((type, _id, bytes, end, body) => {
      if (type !== PUBACK) return;
      const reason = end > body + 2 ? bytes.readUInt8(body + 2) : 0;
      if (reason < FIRST_ERROR_CODE) acknowledged.add(1);
      else acknowledged.fail(new Error(`PUBACK with reason 0x${reason.toString(16)}`));
    });
    socket.on('data', (bytes: Buffer) => frames.push(bytes));
    return {
      received,
      send({ body: payload, region }, copies) {
        const properties = { userProperties: { region } };
        const one = encode({
          cmd: 'publish',
          topic,
          payload,
          qos: 1,
          messageId: 1,
          dup: false,
          retain: false,
          properties,
        });
        const idAt = one.indexOf(topic) + topic.length;
        const all = Buffer.alloc(copies * one.length, one);
        for (let at = 0; at < copies; at++) all.writeUInt16BE(at + 1, at * one.length + idAt);
        socket.write(all);
        return acknowledged.reach(acknowledged.value + copies);
      },
    };
  },
};

async function subscribe(socket: Socket, topic: string, isFiltered: boolean): Promise<Counter> {
  const properties = isFiltered ? { userProperties: { 'robust.filter': 'region=eu' } } : {};
  await request(socket, { cmd: 'subscribe', messageId: 1, subscriptions: [{ topic, qos: 1 }], properties });
  const received = new Counter();
  const acks: number[] = [];
  const frames = new Frames((type, id) => {
    if (type !== PUBLISH) return;
    acks.push(PUBACK << 4, 2, id >> 8, id & 0xff);
    received.add(1);
  });
  socket.on('data', (bytes: Buffer) => {
    frames.push(bytes);
    socket.write(Buffer.from(acks.splice(0)));
  });
  return received;
}

async function open(port: number): Promise<Socket> {
  const socket = dial(port).on('error', () => {}); // the node is killed at the end
  await request(socket, { cmd: 'connect', clientId: '', protocolVersion: 5, clean: true, keepalive: 0 });
  return socket;
}

async function request(socket: Socket, packet: Packet): Promise<void> {
  socket.write(encode(packet));
  await once(socket, 'data');
}

function encode(packet: Packet): Buffer {
  return mqttPacket.generate(packet, { protocolVersion: 5 });
}
