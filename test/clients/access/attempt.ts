import { eventually } from '../../support/wait.ts';
import { Refused } from './row.ts';

let count = 0;

/**
 * One attempt to perform an operation of the access test table (a row, see `row.ts`). It holds the client, and resource
 * names that no other attempt uses.
 */
export class Attempt {
  /** A unique id, used as the value of the attempt's records and in its resource names. */
  id = `i${String(count++).padStart(5, '0')}`;
  /** A topic that holds the record `shared` and never changes. Rows that need their own topic call `createTopic`. */
  topic = 't-shared';
  /** The topic that rows write records to. */
  sink = 't-sink';
  /** A topic that does not exist. */
  newTopic = `t-new-${this.id}`;
  group = `g-${this.id}`;
  /** Whether the user has lost a required permission since the attempt started. */
  isRevoked = false;

  constructor(site, login) {
    this.site = site;
    this.login = login;
  }

  async createTopic(settings) {
    this.topic = `t-${this.id}`;
    this.topicId = (await this.site.createTopic(this.topic, settings)).id;
  }

  write() {
    return this.site.api('POST', `topics/${this.topic}/records`, { records: [{ key: 'k', value: this.id }] });
  }

  /** Makes the group a queue that starts at the beginning of topics. */
  createQueue() {
    // a message stays locked while all other cells run, which can take longer than the default timeout
    return this.site.api('PATCH', `queues/${this.group}`, { from: 'earliest', visibilityMs: 3_600_000 });
  }

  /** Receives a message from the queue that `createQueue` created. @returns the message's receipt */
  async receive() {
    const { messages } = await this.site.api('POST', `queues/${this.group}/receive`, {
      topic: this.topic,
      waitMs: 15_000,
    });
    return messages[0].receipt;
  }

  async hasRecordIn(topic, cursor = '') {
    const { records, next } = await this.site.api('GET', `topics/${topic}/search?contains=${this.id}${cursor}`);
    // a search stops after a second
    return records.length > 0 || (next !== undefined && (await this.hasRecordIn(topic, `&next=${next}`)));
  }

  async shows(path, text) {
    return JSON.stringify(await this.site.api('GET', path)).includes(text);
  }

  /**
   * Waits until the attempt's record is a dead letter in the topic, or the node has reported a refusal.
   * @throws Refused
   */
  async expectDeadLetterIn(topic, isRefused) {
    await eventually(async () => (await this.hasRecordIn(topic)) || isRefused());
    if (!(await this.hasRecordIn(topic))) throw new Refused();
  }

  exists(path) {
    return this.site.api('GET', path).then(
      () => true,
      (error) => (error.message.includes(': 404 ') ? false : Promise.reject(error)),
    );
  }
}
