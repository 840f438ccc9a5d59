import { eventually } from '../../../support/wait.ts';
import type { Consume } from './generate.ts';
import type { GrpcClient } from './grpc.ts';
import { pulled, received } from './observe.ts';
import type { Pulled, RemotingClient } from './remoting.ts';

export interface Scene {
  readonly topic: string;
  readonly remoting: RemotingClient;
  /** The ids of the topic's messages. */
  readonly sent: readonly string[];
  note(what: string, value: unknown): void;
  /** Returns the topic's next message that no step has seen, if it has arrived. */
  next(topic: string): Promise<Pulled | undefined>;
}

/** The consumers of one group. What it tracks only tells them how long to wait. */
export class GroupPlayer {
  readonly name: string;
  readonly isOrdered: boolean;
  grpc: GrpcClient;
  retries = 1;
  /** How many of the topic's messages the group has finished. */
  finished = 0;
  deadLetters = 0;
  hasRetriedOverGrpc = false;
  readonly #scene: Scene;

  constructor(scene: Scene, name: string, isOrdered: boolean) {
    this.#scene = scene;
    this.name = name;
    this.isOrdered = isOrdered;
  }

  async consume(step: Pick<Consume, 'via' | 'failures' | 'how'>): Promise<void> {
    await (step.via === 'grpc' ? this.#receive(step) : this.#pull(step));
    this.finished = this.#scene.sent.length;
  }

  async #receive({ failures, how }: Pick<Consume, 'failures' | 'how'>): Promise<void> {
    const scene = this.#scene;
    const open = new Set(scene.sent.slice(this.finished));
    let [failed, isDying] = [0, false];
    await eventually(async () => {
      for (const message of await this.grpc.receive()) {
        const system = message.systemProperties;
        const id = system.messageId;
        scene.note(id, received(message));
        if (this.isOrdered && system.messageGroup) scene.note(`order of ${system.messageGroup}`, id);
        const fails = id === scene.sent.at(-1) && failed++ < failures;
        // an ordered consumer asks for the dead letter itself
        const rejects = how === 'reject' || (this.isOrdered && failed > this.retries);
        scene.note(`${id} settled`, await this.grpc[fails ? (rejects ? 'reject' : 'retry') : 'ack'](system));
        this.hasRetriedOverGrpc ||= fails && !rejects;
        if (!fails) open.delete(id);
        else isDying = rejects || failed > this.retries;
      }
      // Apache's proxy writes a dead letter only while a consumer polls
      const letter = isDying && (await scene.next(`%DLQ%${this.name}`));
      if (letter) {
        // After retries, Apache names its hidden retry topic, and its count depends on the kind of group.
        const RETRY_TOPIC = letter.properties.RETRY_TOPIC.replace(`%RETRY%${this.name}_`, '');
        const retries = how === 'reject' ? letter.retries : letter.retries > 0;
        scene.note('dead letter', { ...pulled(letter), RETRY_TOPIC, retries });
        open.delete(letter.body);
        this.deadLetters++;
      }
      return open.size === 0;
    });
  }

  async #pull(step: Pick<Consume, 'failures' | 'how'>): Promise<void> {
    const { remoting, topic } = this.#scene;
    const queue = { consumerGroup: this.name, topic, queueId: 0 };
    if (this.isOrdered) this.#scene.note('locked', await remoting.lock('LOCK_BATCH_MQ', this.name, topic, 'one'));
    const position = async () => Number((await remoting.ask('QUERY_CONSUMER_OFFSET', queue)).extFields?.offset ?? 0);
    // Apache answers the first pull after a reset with the new position only
    await remoting.pull(this.name, topic, await position());
    const messages = await remoting.pull(this.name, topic, await position());
    for (const message of messages) this.#scene.note('pulled', pulled(message));
    const last = messages.at(-1);
    if (last !== undefined) {
      await this.#fail(last, step);
      await remoting.ask('UPDATE_CONSUMER_OFFSET', { ...queue, commitOffset: last.offset + 1 });
    }
    if (this.isOrdered) await remoting.lock('UNLOCK_BATCH_MQ', this.name, topic, 'one');
  }

  async #fail(message: Pulled, { failures, how }: Pick<Consume, 'failures' | 'how'>): Promise<void> {
    if (failures === 0) return;
    const scene = this.#scene;
    const { remoting, topic } = scene;
    const [retryTopic, maxReconsumeTimes] = [`%RETRY%${this.name}`, this.retries];
    if (how === 'resend' || this.isOrdered) {
      const values = { ...message.properties, RETRY_TOPIC: topic, ORIGIN_MESSAGE_ID: message.body, DELAY: 1 };
      await remoting.send(retryTopic, message.body, values, { reconsumeTimes: message.retries + 1, maxReconsumeTimes });
    } else {
      const place = { group: this.name, originTopic: topic, offset: message.locator };
      await remoting.ask('CONSUMER_SEND_MSG_BACK', {
        ...place,
        delayLevel: how === 'reject' ? -1 : 1,
        maxReconsumeTimes,
      });
    }
    const copy = await eventually(async () => (await scene.next(retryTopic)) ?? scene.next(`%DLQ%${this.name}`));
    scene.note('copy', pulled(copy));
    if (copy.topic === retryTopic) await this.#fail(copy, { failures: failures - 1, how: 'retry' });
    else this.deadLetters++;
  }
}
