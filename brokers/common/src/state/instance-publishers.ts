import type { Publication } from './machine.ts';
import type { TargetNote } from './target-notes.ts';
import { TransactionalPublisher, type TransactionalPublisherOptions } from './transactional-publisher.ts';

const MIN_TOPICS_TO_PRUNE = 1000;

/**
 * Runs separate transactions for each engine instance, so that a store that is down delays only its own messages. All
 * messages of a publication must go to one topic.
 */
export class InstancePublishers<Out> {
  readonly #options: TransactionalPublisherOptions<Out>;
  readonly #publishers = new Map<string, TransactionalPublisher<Out>>();
  /** By topic id. A topic keeps its publisher when its engine changes, because a shard has only one `TargetNote`. */
  readonly #instances = new Map<string, string>();
  #pruneAt = MIN_TOPICS_TO_PRUNE;

  /** `left`: the notes left by the log's previous owner. */
  constructor(options: TransactionalPublisherOptions<Out>, left: Iterable<TargetNote>) {
    this.#options = options;
    const byInstance = new Map<string, TargetNote[]>();
    for (const note of left) {
      const instance = this.#instanceOf(note.topicId);
      if (byInstance.get(instance)?.push(note) === undefined) byInstance.set(instance, [note]);
    }
    for (const [instance, notes] of byInstance)
      this.#publishers.set(instance, new TransactionalPublisher(options, notes));
  }

  get isFull(): boolean {
    for (const publisher of this.#publishers.values()) if (publisher.isFull) return true;
    return false;
  }

  add(publication: Publication<Out>): void {
    const instance = this.#instanceOf(publication.messages[0]?.shard.topic.id ?? '');
    const publisher = this.#publishers.get(instance) ?? new TransactionalPublisher(this.#options, []);
    this.#publishers.set(instance, publisher);
    publisher.add(publication);
    if (this.#instances.size >= this.#pruneAt) this.#forgetDeletedTopics();
  }

  /** See {@link TransactionalPublisher.settle}. */
  async settle(): Promise<void> {
    await Promise.all([...this.#publishers.values()].map((publisher) => publisher.settle()));
  }

  /** See {@link TransactionalPublisher.end}. */
  end(): readonly Publication<Out>[] {
    return [...this.#publishers.values()].flatMap((publisher) => publisher.end());
  }

  /** '' for a topic that this node does not know yet. */
  #instanceOf(topicId: string): string {
    const instance = this.#instances.get(topicId) ?? this.#options.storage.topicById(topicId)?.settings.engine ?? '';
    this.#instances.set(topicId, instance);
    return instance;
  }

  #forgetDeletedTopics(): void {
    for (const [id, instance] of this.#instances)
      if (instance !== '' && this.#options.storage.topicById(id) === undefined) this.#instances.delete(id);
    this.#pruneAt = Math.max(MIN_TOPICS_TO_PRUNE, 2 * this.#instances.size);
  }
}
