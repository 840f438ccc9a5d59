import { credentials, Metadata } from '@grpc/grpc-js';
import { createDuration, createResource as resource } from 'rocketmq-client-nodejs/dist/util/index.js';
import types from 'rocketmq-client-nodejs/proto/apache/rocketmq/v2/definition_pb.js';
import service from 'rocketmq-client-nodejs/proto/apache/rocketmq/v2/service_grpc_pb.js';
import calls from 'rocketmq-client-nodejs/proto/apache/rocketmq/v2/service_pb.js';
import { trusted } from '../../support/dial.ts';

export interface Received {
  readonly id: string;
  readonly body: string;
  readonly handle: string;
}

/**
 * A minimal RocketMQ 5 gRPC client for one topic. Unlike a real client it never retries, and does not wait seconds
 * before reconnecting.
 */
export class RocketGrpc {
  readonly #stub: InstanceType<typeof service.MessagingServiceClient>;
  readonly #metadata = new Metadata();
  readonly #topic: string;

  constructor(port: number, topic: string) {
    const ca = trusted(port)?.ca;
    const security = ca ? credentials.createSsl(ca) : credentials.createInsecure();
    const options = { 'grpc.use_local_subchannel_pool': 1, 'grpc.enable_http_proxy': 0 };
    const name = ca ? { 'grpc.ssl_target_name_override': 'localhost' } : {};
    this.#stub = new service.MessagingServiceClient(`127.0.0.1:${port}`, security, { ...options, ...name });
    this.#metadata.set('x-mq-client-id', 'crash');
    this.#topic = topic;
  }

  async send(id: string, body: string, isHalf: boolean): Promise<void> {
    const type = types.MessageType[isHalf ? 'TRANSACTION' : 'NORMAL'];
    const system = new types.SystemProperties().setMessageId(id).setMessageType(type);
    const message = new types.Message().setTopic(resource(this.#topic)).setSystemProperties(system);
    await this.#call(
      'sendMessage',
      new calls.SendMessageRequest().setMessagesList([message.setBody(Buffer.from(body))]),
    );
  }

  async end(id: string, commits: boolean): Promise<void> {
    const request = new calls.EndTransactionRequest().setTopic(resource(this.#topic)).setMessageId(id);
    const resolution = types.TransactionResolution[commits ? 'COMMIT' : 'ROLLBACK'];
    await this.#call('endTransaction', request.setTransactionId(id).setResolution(resolution));
  }

  /** Waits up to a second. */
  async receive(group: string, invisibleSeconds: number): Promise<Received[]> {
    const request = new calls.ReceiveMessageRequest()
      .setGroup(resource(group))
      .setMessageQueue(new types.MessageQueue().setTopic(resource(this.#topic)).setId(-1))
      .setFilterExpression(new types.FilterExpression().setType(types.FilterType.TAG).setExpression('*'))
      .setBatchSize(32)
      .setInvisibleDuration(createDuration(invisibleSeconds * 1000))
      .setLongPollingTimeout(createDuration(1000));
    const received: Received[] = [];
    for await (const part of this.#stub.receiveMessage(request, this.#metadata)) {
      const message = part.getMessage();
      if (!message) continue;
      const { messageId: id, receiptHandle: handle } = message.getSystemProperties().toObject();
      received.push({ id, handle, body: `${Buffer.from(message.getBody_asU8())}` });
    }
    return received;
  }

  async ack(group: string, { id, handle }: Received): Promise<void> {
    const request = new calls.AckMessageRequest().setGroup(resource(group)).setTopic(resource(this.#topic));
    const entry = new calls.AckMessageEntry().setMessageId(id).setReceiptHandle(handle);
    await this.#call('ackMessage', request.setEntriesList([entry]));
  }

  async reject(group: string, { id, handle }: Received): Promise<void> {
    const request = new calls.ForwardMessageToDeadLetterQueueRequest().setMessageId(id).setReceiptHandle(handle);
    await this.#call(
      'forwardMessageToDeadLetterQueue',
      request.setGroup(resource(group)).setTopic(resource(this.#topic)),
    );
  }

  close(): void {
    this.#stub.close();
  }

  #call(method: string, request: object): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#stub[method](request, this.#metadata, (error, answer) => {
        if (error) reject(error);
        else if (answer.getStatus().getCode() === types.Code.OK) resolve();
        else reject(new Error(`${method} was answered with ${JSON.stringify(answer.getStatus().toObject())}`));
      });
    });
  }
}
