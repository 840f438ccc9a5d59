import { Request, Status } from '../../../../brokers/rocketmq/src/remoting/codes.ts';
import { messagesIn, properties } from '../../../../brokers/rocketmq/test/remoting/wire.ts';
import { type Command, RemotingWire } from '../../../support/remoting-wire.ts';
import { eventually } from '../../../support/wait.ts';
import { FILTERS } from './generate.ts';

export type Pulled = ReturnType<typeof messagesIn>[number];

/** The requests of a version 4 client and of mqadmin. Topics have one queue. */
export class RemotingClient {
  readonly brokerName: string;
  readonly wire: RemotingWire;

  static async connect(nameServer: number): Promise<RemotingClient> {
    const names = new RemotingWire(nameServer);
    // Apache's broker registers with the name server after it has started
    return await eventually(async () => {
      const cluster = `${(await names.must(Request.GET_BROKER_CLUSTER_INFO)).body}`;
      const [port, name] = [/127\.0\.0\.1:(\d+)/, /"brokerName":"(.+?)"/].map((each) => each.exec(cluster)?.[1]);
      return name && new RemotingClient(Number(port), name);
    }).finally(() => names.close());
  }

  constructor(port: number, brokerName: string) {
    this.wire = new RemotingWire(port);
    this.brokerName = brokerName;
  }

  /** Like a real client, repeats a request that is refused during a failover. */
  ask(name: keyof typeof Request, fields?: object, body?: string | object): Promise<Command> {
    return eventually(async () => {
      const answer = await this.wire.ask(Request[name], fields, body);
      return answer.code !== Status.SERVICE_NOT_AVAILABLE && answer;
    });
  }

  async json(name: keyof typeof Request, fields?: object, body?: object) {
    const answer = await this.ask(name, fields, body);
    return answer.body.length === 0 ? { code: answer.code } : JSON.parse(`${answer.body}`);
  }

  async send(topic: string, body: string, values: object, more: object = {}): Promise<number> {
    const route = { producerGroup: 'makers', topic, queueId: 0, defaultTopic: 'TBW102', defaultTopicQueueNums: 1 };
    const text = properties(Object.fromEntries(Object.entries(values).filter(([, value]) => value)));
    const message = { sysFlag: 0, flag: 7, bornTimestamp: Date.now(), properties: text };
    return (await this.ask('SEND_MESSAGE', { ...route, ...message, ...more }, body)).code;
  }

  async pull(
    consumerGroup: string,
    topic: string,
    queueOffset: number,
    { type, expression } = FILTERS.all,
  ): Promise<Pulled[]> {
    const place = { consumerGroup, topic, queueId: 0, queueOffset, commitOffset: 0 };
    const filter = {
      sysFlag: 4,
      subscription: expression,
      subVersion: 0,
      expressionType: type === 'SQL' ? 'SQL92' : type,
    };
    const { body } = await this.ask('PULL_MESSAGE', { ...place, ...filter, maxMsgNums: 32, suspendTimeoutMillis: 0 });
    return messagesIn(body);
  }

  async lock(name: 'LOCK_BATCH_MQ' | 'UNLOCK_BATCH_MQ', consumerGroup: string, topic: string, clientId: string) {
    const mqSet = [{ topic, brokerName: this.brokerName, queueId: 0 }];
    return (await this.json(name, {}, { consumerGroup, clientId, mqSet })).lockOKMQSet?.length;
  }

  async lag(consumerGroup: string, topic: string): Promise<number> {
    const { body } = await this.ask('GET_CONSUME_STATS', { consumerGroup, topic });
    return Number(/"brokerOffset":(\d+)/.exec(`${body}`)?.[1]) - Number(/"consumerOffset":(\d+)/.exec(`${body}`)?.[1]);
  }
}
