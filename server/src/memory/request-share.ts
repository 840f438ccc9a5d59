import { MemoryShare } from '@robustmq/core/internal/runtime';

/**
 * The memory for requests. If a total has lowered its limit, one large request at a time is admitted up to the former
 * limit. It would otherwise wait for an empty pool, which a busy node never has.
 */
export class RequestShare extends MemoryShare {
  readonly #formerLimit: number;

  constructor(limit: number, formerLimit: number) {
    super('requests', limit);
    this.#formerLimit = formerLimit;
  }

  override tryTake(bytes: number): boolean {
    if (super.tryTake(bytes)) return true;
    if (bytes < this.limit / 8 || this.used > this.limit || this.used + bytes > this.#formerLimit) return false;
    this.take(bytes);
    return true;
  }
}
