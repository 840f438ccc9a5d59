import type { OrphanObject } from '@robustmq/core/internal/archive';
import { formatUnit } from '@robustmq/core/internal/cli';

/**
 * Counts objects with segments that the manifest does not list, and keeps some of their names. Used by commands that
 * scan the whole store.
 */
export class Orphans {
  static readonly MAX_SHOWN = 100;
  #count = 0;
  #newerCount = 0;
  #bytes = 0;
  readonly #sample: OrphanObject[] = [];

  add(object: OrphanObject): void {
    this.#count++;
    if (object.isLater) this.#newerCount++;
    this.#bytes += object.bytes;
    if (this.#sample.length < Orphans.MAX_SHOWN) this.#sample.push(object);
  }

  get count(): number {
    return this.#count;
  }

  summary(): object {
    return { objects: this.#count, later: this.#newerCount, bytes: this.#bytes, some: this.#sample };
  }

  text(): string {
    if (this.#count === 0) return 'No other objects are in the store.\n';
    const names = this.#sample.map(
      ({ name, isLater }) => `  ${name}${isLater ? '  (may be newer than the manifest)' : ''}\n`,
    );
    const more = this.#count > this.#sample.length ? `  and ${this.#count - this.#sample.length} more\n` : '';
    return `${this.#count} objects (${formatUnit('bytes', this.#bytes)}) are not in the manifest; ${this.#newerCount} of them may be newer than it, allowing for 15 minutes of clock skew:\n${names.join('')}${more}`;
  }
}
