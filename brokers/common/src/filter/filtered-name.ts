/**
 * Names that denote a filtered view of a topic: `orders?region=eu`. Clients that allow only letters, digits, `.`, `_`
 * and `-` in a name can spell it out: `orders__where__region__is__eu`.
 */
import type { StorageAdapter, Topic } from '@robustmq/core';

export interface FilteredName {
  /** Name of the topic that is read. */
  readonly source: string;
  /** The rest of the name, as it was written. */
  readonly suffix: string;
  /** The filter expression, not validated. */
  readonly filter: string;
}

const WHERE = '__where__';
const WORDS: ReadonlyMap<string, string> = new Map([
  ['is', '='],
  ['not', '!='],
  ['or', ','],
  ['and', '&'],
  ['any', '*'],
]);

/**
 * Returns `undefined` for an ordinary name. A spelled-out name may also belong to a real topic, which takes precedence.
 */
export function filteredName(name: string): FilteredName | undefined {
  const mark = name.indexOf('?');
  if (mark > 0) return { source: name.slice(0, mark), suffix: name.slice(mark), filter: name.slice(mark + 1) };
  const where = name.indexOf(WHERE);
  if (where <= 0) return undefined;
  const words = name.slice(where + WHERE.length).split('__');
  if (!words.includes('is') && !words.includes('not')) return undefined;
  return { source: name.slice(0, where), suffix: name.slice(where), filter: words.map(toFilterSyntax).join('') };
}

/** Returns the topic with this name or, if there is none and the name is a filtered name, its source topic. */
export function topicReadAs(storage: Pick<StorageAdapter, 'topic'>, name: string): Topic | undefined {
  const topic = storage.topic(name);
  const source = topic === undefined ? filteredName(name)?.source : undefined;
  return source === undefined ? topic : storage.topic(source);
}

function toFilterSyntax(word: string): string {
  if (/^0x([\da-fA-F]{2})+$/.test(word)) return word.slice(2).replaceAll(/../g, '%$&');
  return WORDS.get(word) ?? word;
}
