import { once } from 'node:events';
import { promisify } from 'node:util';
import { credentials, Metadata } from '@grpc/grpc-js';
import { MessagingService } from '../../../support/rocketmq-protos.ts';
import { FILTERS, type Send } from './generate.ts';

/** The calls of a version 5 client, on one topic and in one group. */
export class GrpcClient {
  readonly #stub;
  readonly #metadata = new Metadata();
  readonly #names: Record<'topic' | 'group', { name: string }>;
  readonly #brokerName: string;
  #telemetry;

  constructor(port: number, brokerName: string, topic: string, group: string) {
    const options = { 'grpc.enable_http_proxy': 0, 'grpc.use_local_subchannel_pool': 1 };
    this.#stub = new MessagingService(`127.0.0.1:${port}`, credentials.createInsecure(), options);
    this.#metadata.set('x-mq-client-id', `${group}-client`);
    this.#metadata.set('x-mq-language', 'JAVA');
    this.#names = { topic: { name: topic }, group: { name: group } };
    this.#brokerName = brokerName;
  }

  /** Registers the consumer, and returns the settings that the broker gives it. */
  async subscribe() {
    const { topic, group } = this.#names;
    const subscription = { group, subscriptions: [{ topic, expression: FILTERS.all }] };
    this.#telemetry ??= this.#stub.Telemetry(this.#metadata).on('error', () => {});
    this.#telemetry.write({ settings: { clientType: 'SIMPLE_CONSUMER', subscription } });
    const [{ settings }] = await once(this.#telemetry, 'data');
    return { fifo: settings.subscription.fifo, backoff: settings.backoffPolicy };
  }

  send(id: string, { tag, keys, properties, messageGroup, namespace, isDelayed }: Send): Promise<string> {
    const seconds = Math.ceil(Date.now() / 1000);
    const systemProperties = {
      messageId: id,
      tag,
      keys,
      messageGroup,
      bornTimestamp: { seconds },
      ...(isDelayed && { deliveryTimestamp: { seconds: seconds + 1 } }),
    };
    const topic = { ...this.#names.topic, resourceNamespace: namespace };
    const message = { topic, systemProperties, userProperties: properties, body: Buffer.from(id) };
    return this.#call('SendMessage', { messages: [message] });
  }

  async receive(filterExpression = FILTERS.all) {
    const request = {
      group: this.#names.group,
      messageQueue: { topic: this.#names.topic, id: -1, broker: { name: this.#brokerName } },
      filterExpression,
      batchSize: 32,
      invisibleDuration: { seconds: 600 },
      longPollingTimeout: { nanos: 300e6 },
    };
    const parts = await this.#stub.ReceiveMessage(request, this.#metadata, { deadline: Date.now() + 60_000 }).toArray();
    return parts.flatMap(({ message }) => message ?? []);
  }

  ack({ messageId, receiptHandle }): Promise<string> {
    return this.#call('AckMessage', { entries: [{ messageId, receiptHandle }] });
  }

  retry({ messageId, receiptHandle }): Promise<string> {
    return this.#call('ChangeInvisibleDuration', { messageId, receiptHandle, invisibleDuration: { seconds: 1 } });
  }

  reject({ messageId, receiptHandle }): Promise<string> {
    return this.#call('ForwardMessageToDeadLetterQueue', { messageId, receiptHandle });
  }

  close(): void {
    this.#telemetry?.cancel();
    this.#stub.close();
  }

  async #call(name: string, request: object): Promise<string> {
    const options = { deadline: Date.now() + 60_000 };
    const call = promisify(this.#stub[name]).bind(this.#stub);
    return (await call({ ...this.#names, ...request }, this.#metadata, options)).status.code;
  }
}
