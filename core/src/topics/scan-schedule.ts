/** Listing more topics than this one by one costs more than listing the segments of all topics. */
const MAX_SINGLE_TOPICS = 1000;

/**
 * Decides which topics to scan for unopened shards with pending work. The rows of an unopened shard do not change, so a
 * topic needs another scan only when its settings or owners change, or when one of its segments reaches a certain age.
 */
export class ScanSchedule {
  /** Wall time in ms, by topic id. */
  readonly #dueAt = new Map<string, number>();
  #isAllDue = true;

  /** Schedules a scan of the topic for `wall` at the latest, or for the next round. */
  add(topicId: string, wall: number = Number.NEGATIVE_INFINITY): void {
    if (wall < (this.#dueAt.get(topicId) ?? Number.POSITIVE_INFINITY)) this.#dueAt.set(topicId, wall);
  }

  addAll(): void {
    this.#isAllDue = true;
  }

  delete(topicId: string): void {
    this.#dueAt.delete(topicId);
  }

  /** Removes and returns the topics that are due. `undefined` means all topics. */
  take(wall: number): string[] | undefined {
    const due = [...this.#dueAt].flatMap(([topicId, at]) => (at <= wall ? topicId : []));
    for (const topicId of due) this.#dueAt.delete(topicId);
    const isAllDue = this.#isAllDue || due.length > MAX_SINGLE_TOPICS;
    this.#isAllDue = false;
    return isAllDue ? undefined : due;
  }
}
