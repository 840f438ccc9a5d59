import type { OrphanObject } from '@robustmq/core';
import { formatUnit } from '@robustmq/core/config';

/**
 * Counts objects with segments that the manifest does not list, and keeps some of their names. Used by commands that
 * scan the whole store.
 */
export class Orphans {
  static readonly SHOWN = 100;
  #count = 0;
  #later = 0;
  #bytes = 0;
  readonly #some: OrphanObject[] = [];

  add(object: OrphanObject): void {
    this.#count++;
    if (object.isLater) this.#later++;
    this.#bytes += object.bytes;
    if (this.#some.length < Orphans.SHOWN) this.#some.push(object);
  }

  summary(): object {
    return { objects: this.#count, later: this.#later, bytes: this.#bytes, some: this.#some };
  }

  text(): string {
    if (this.#count === 0) return 'No other objects are in the store.\n';
    const names = this.#some.map(
      ({ name, isLater }) => `  ${name}${isLater ? '  (may be newer than the manifest)' : ''}\n`,
    );
    const more = this.#count > this.#some.length ? `  and ${this.#count - this.#some.length} more\n` : '';
    return `${this.#count} objects (${formatUnit('bytes', this.#bytes)}) are not in the manifest; ${this.#later} of them may be newer than it, allowing for 15 minutes of clock skew:\n${names.join('')}${more}`;
  }
}
