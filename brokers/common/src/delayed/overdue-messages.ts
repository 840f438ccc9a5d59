/** Bounds the memory. Further messages are not counted. */
const MAX_TRACKED = 100_000;

/** Counts the due messages of one shard of `__later` that could not be delivered yet. */
export class OverdueMessages {
  readonly byTopicId: Map<string, number> = new Map();
  readonly #topicIds = new Map<number, string>();

  add(offset: number, topicId: string | undefined): void {
    if (topicId === undefined || this.#topicIds.has(offset) || this.#topicIds.size >= MAX_TRACKED) return;
    this.#topicIds.set(offset, topicId);
    this.byTopicId.set(topicId, (this.byTopicId.get(topicId) ?? 0) + 1);
  }

  delete(offset: number): void {
    const topicId = this.#topicIds.get(offset);
    if (topicId === undefined) return;
    this.#topicIds.delete(offset);
    const left = (this.byTopicId.get(topicId) ?? 0) - 1;
    if (left > 0) this.byTopicId.set(topicId, left);
    else this.byTopicId.delete(topicId);
  }
}
