import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect } from 'node:http2';
import { decode, type Encodable, encode } from '../../../brokers/rocketmq/src/grpc/codec.ts';
import { Code } from '../../../brokers/rocketmq/src/grpc/messages.ts';
import { Request } from '../../../brokers/rocketmq/src/remoting/codes.ts';
import { Fields } from '../../../test/support/kafka-fields.ts';
import { RemotingWire } from '../../../test/support/remoting-wire.ts';
import { TOPIC } from './batches.ts';
import { type Case, type Cases, MIB, times } from './case.ts';

const userProperties = Object.fromEntries(times(14, (at) => [`p${at}`, 'v']));

export const rocketmq: Cases = {
  'remoting, a batch of 65,536 messages': batch(65_536, 0),
  'remoting, a batch with 200,000 properties': batch(100, 2000),
  'remoting, a heartbeat with 10,000 groups': remoting((wire) => {
    const subscriptionDataSet = [{ topic: TOPIC }];
    const consumerDataSet = times(10_000, (at) => ({ groupName: `group-${at}`, subscriptionDataSet }));
    return wire.must(Request.HEART_BEAT, {}, { clientID: 'heavy', consumerDataSet });
  }),
  'gRPC, 4,096 messages with 200,000 fields': grpc(() => times(4096, (at) => ({ ...message(at, 1), userProperties }))),
  'gRPC, a send of 4 MiB': grpc(() => [message(0, 4 * MIB - 1024)]),
};

function remoting(request: (wire: RemotingWire) => Promise<unknown>): Case {
  return {
    node: { rocketmq: true },
    async prepare(ports) {
      const wire = new RemotingWire(ports.remoting);
      await wire.setTopic(TOPIC, 1);
      return () => request(wire);
    },
  };
}

function batch(messages: number, propertiesEach: number): Case {
  const properties = times(propertiesEach, (at) => `p${at}\x01v\x02`).join('');
  const one = new Fields().int32(0).int32(0).int32(0).int32(0).bytes(Buffer.from('b')).string(properties).toBuffer();
  return remoting((wire) =>
    wire.must(Request.SEND_BATCH_MESSAGE, { b: TOPIC, e: 0 }, Buffer.alloc(messages * one.length, one)),
  );
}

function message(id: number, bodyBytes: number): Encodable<'Message'> {
  return { topic: { name: TOPIC }, systemProperties: { messageId: `${id}` }, body: Buffer.alloc(bodyBytes) };
}

function grpc(messages: () => Encodable<'Message'>[]): Case {
  return {
    node: { rocketmq: true },
    async prepare(ports) {
      await new RemotingWire(ports.remoting).setTopic(TOPIC, 1);
      const session = connect(`http://127.0.0.1:${ports.rocketmq}`).on('error', () => {});
      const send = async (request: Buffer): Promise<void> => {
        const stream = session.request({
          ':method': 'POST',
          ':path': '/apache.rocketmq.v2.MessagingService/SendMessage',
          'content-type': 'application/grpc',
          'x-mq-client-id': 'heavy',
        });
        stream.end(request);
        await once(stream, 'response');
        const answer = Buffer.concat(await stream.toArray()).subarray(5);
        assert.equal(decode('HeartbeatResponse', answer).status?.code, Code.OK);
      };
      const framed = (all: Encodable<'Message'>[]): Buffer =>
        new Fields()
          .int8(0)
          .bytes(encode('SendMessageRequest', { messages: all }))
          .toBuffer();
      await send(framed([message(0, 1)]));
      const request = framed(messages());
      return () => send(request);
    },
  };
}
