import { Status, SysFlag } from '../../../brokers/rocketmq/src/remoting/codes.ts';
import { CODES, messagesOf, RemotingWire } from '../../../test/support/remoting-wire.ts';
import { Counter, type Message, type Protocol } from './clients.ts';

const BURST = 100;
const [PULL_SUSPEND, PULL_SUBSCRIPTION, PREPARED] = [2, 4, 4];
const PULLED: readonly number[] = [Status.SUCCESS, Status.PULL_NOT_FOUND, Status.PULL_RETRY_IMMEDIATELY];

/** The remoting protocol. Each message is a request, and a transaction holds one message. */
export const rocketmq: Protocol = {
  burst: BURST,
  errors: { denied: /answered with 16:/, invalid: /answered with 13:.*does not fit/ },
  lacks: [],
  async connect(ports, topic, { isFiltered, isTransactional }) {
    const received = new Counter();
    consume(new RemotingWire(ports.remoting), topic, isFiltered === true, received).catch((error) =>
      received.fail(error),
    );
    const wire = new RemotingWire(ports.remoting);
    const half = isTransactional ? `TRAN_MSG\x01true\x02PGROUP\x01${topic}\x02` : '';
    let sent = 0;

    async function sendOne({ body, region }: Message, commitOrRollback: number): Promise<void> {
      const properties = `${half}UNIQ_KEY\x01${topic}-${sent++}\x02region\x01${region}\x02`;
      const fields = { topic, queueId: 0, producerGroup: topic, sysFlag: isTransactional ? PREPARED : 0, properties };
      const transactionId = (await wire.must(CODES.send, fields, body)).extFields?.transactionId;
      if (isTransactional) wire.sendOneWay(CODES.endTransaction, { transactionId, commitOrRollback });
    }

    return {
      received,
      async send(message, copies, outcome) {
        const flag = outcome === 'commit' ? SysFlag.TRANSACTION_COMMIT : SysFlag.TRANSACTION_ROLLBACK;
        await Promise.all(Array.from({ length: copies }, () => sendOne(message, flag)));
      },
    };
  },
};

async function consume(wire: RemotingWire, topic: string, isFiltered: boolean, received: Counter): Promise<never> {
  const pull = {
    topic,
    queueId: 0,
    consumerGroup: topic,
    maxMsgNums: BURST,
    sysFlag: PULL_SUSPEND | PULL_SUBSCRIPTION,
    suspendTimeoutMillis: 20_000,
    expressionType: isFiltered ? 'SQL92' : 'TAG',
    subscription: isFiltered ? "region = 'eu'" : '*',
  };
  for (let queueOffset = 0; ;) {
    const { code, remark, extFields, body } = await wire.ask(CODES.pull, { ...pull, queueOffset });
    if (!PULLED.includes(code)) throw new Error(`a pull was answered with ${code}: ${remark}`);
    queueOffset = Number(extFields?.nextBeginOffset);
    received.add(messagesOf(body).length);
  }
}
