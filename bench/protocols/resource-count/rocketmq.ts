import assert from 'node:assert/strict';
import { Request, Status } from '../../../brokers/rocketmq/src/remoting/codes.ts';
import { messagesOf, RemotingWire } from '../../../test/support/remoting-wire.ts';
import type { Ports } from '../../../test/support/server-process.ts';
import { CONCURRENCY, each, fetchAdminPages, type Job } from './job.ts';

const QUEUES = 4;
const BODY = 'x'.repeat(200);

export const rocketmq: Job = {
  what: `RocketMQ topics of ${QUEUES} queues, with a group each`,
  typicalCount: 500,
  node: { rocketmq: true },
  steps(count, ports) {
    const read = () =>
      runOnConnections(ports(), count, async (wire, topic, group) => {
        const place = { consumerGroup: group, topic, queueId: 0 };
        const subscriptionDataSet = [{ topic, subString: '*', expressionType: 'TAG' }];
        const consumer = { groupName: group, messageModel: 'CLUSTERING', subscriptionDataSet };
        await wire.must(Request.HEART_BEAT, {}, { clientID: `client-of-${group}`, consumerDataSet: [consumer] });
        const { body } = await wire.must(Request.PULL_MESSAGE, {
          ...place,
          queueOffset: 0,
          maxMsgNums: 32,
          commitOffset: 0,
          sysFlag: 4,
          subscription: '*',
          subVersion: 0,
          expressionType: 'TAG',
          suspendTimeoutMillis: 0,
        });
        assert.equal(messagesOf(body).length, 1);
        const commit = () => wire.ask(Request.UPDATE_CONSUMER_OFFSET, { ...place, commitOffset: 1 });
        let answer = await commit();
        // the node timed out while its state was still loading, so retry
        while (answer.code === Status.SERVICE_NOT_AVAILABLE) answer = await commit();
        assert.equal(answer.code, Status.SUCCESS);
      });
    return {
      make: () =>
        runOnConnections(ports(), count, async (wire, topic, groupName) => {
          await wire.setTopic(topic, QUEUES);
          await wire.must(Request.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, {}, { groupName, retryMaxTimes: 3 });
        }),
      write: () =>
        runOnConnections(ports(), count, (wire, topic) => {
          const fields = {
            producerGroup: 'bench',
            topic,
            queueId: 0,
            sysFlag: 0,
            bornTimestamp: Date.now(),
            flag: 0,
            properties: '',
          };
          return wire.must(Request.SEND_MESSAGE, fields, BODY);
        }),
      read,
      async list() {
        await runOnConnections(ports(), 1, async (wire) => {
          await wire.must(Request.GET_ALL_TOPIC_CONFIG);
          await wire.must(Request.GET_ALL_SUBSCRIPTIONGROUP_CONFIG);
        });
        await fetchAdminPages(ports(), '/api/v1/queues');
      },
      restart: read,
      delete: () =>
        runOnConnections(ports(), count, async (wire, topic, groupName) => {
          await wire.must(Request.DELETE_SUBSCRIPTIONGROUP, { groupName });
          await wire.must(Request.DELETE_TOPIC_IN_BROKER, { topic });
        }),
    };
  },
};

async function runOnConnections(
  { remoting }: Ports,
  count: number,
  work: (wire: RemotingWire, topic: string, group: string) => Promise<unknown>,
): Promise<void> {
  const wires = Array.from({ length: CONCURRENCY }, () => new RemotingWire(remoting));
  await each(count, (at, lane) => work(wires[lane] ?? assert.fail('no connection'), `topic-${at}`, `group-${at}`));
  for (const wire of wires) wire.close();
}
