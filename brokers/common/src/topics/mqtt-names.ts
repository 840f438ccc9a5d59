/**
 * MQTT topic names and topic filters. Levels are separated by `/`; in a filter `+` matches one level, and a final `#`
 * any number. Both are kept as strings, and the decoder is responsible for validating their UTF-8.
 */

/** The maximum UTF-8 length of a name or filter, in bytes: the most that MQTT's length prefix can express. */
export const MAX_NAME_BYTES = 65_535;
/**
 * The maximum number of levels in a name or filter. It bounds the depth of the subscription trie, which is walked
 * recursively.
 */
export const MAX_LEVELS = 256;

/** What is wrong with a topic name, if anything. */
export function topicNameProblem(name: string): string | undefined {
  if (name.length === 0) return 'is empty'; // [MQTT-4.7.3-1]
  for (let i = 0, levels = 1; i < name.length; i++) {
    const code = name.charCodeAt(i);
    if (code === 0x2b || code === 0x23) return 'contains a wildcard'; // [MQTT-3.3.2-2]
    if (code === 0) return 'contains U+0000'; // [MQTT-4.7.3-2]
    if (code === 0x2f && ++levels > MAX_LEVELS) return `has more than ${MAX_LEVELS} levels`;
  }
  return tooLong(name);
}

/** What is wrong with a topic filter, if anything. */
export function topicFilterProblem(filter: string): string | undefined {
  if (filter.length === 0) return 'is empty'; // [MQTT-4.7.3-1]
  if (filter.includes('\0')) return 'contains U+0000'; // [MQTT-4.7.3-2]
  const levels = filter.split('/');
  if (levels.length > MAX_LEVELS) return `has more than ${MAX_LEVELS} levels`;
  for (const [at, level] of levels.entries()) {
    if (level.includes('#') && (level !== '#' || at !== levels.length - 1))
      return 'has a # that is not the entire last level'; // [MQTT-4.7.1-1]
    if (level.includes('+') && level !== '+') return 'has a + that is not an entire level'; // [MQTT-4.7.1-2]
  }
  return tooLong(filter);
}

export function hasWildcard(filter: string): boolean {
  return filter.includes('+') || filter.includes('#');
}

/** Whether a name or filter, which may have a rule's `%u` and `%c`, can match the name of a storage topic. */
export function mayNameTopic(filter: string): boolean {
  return /^(?:[\w.+#-]|%[uc])+(?:\/#)?$/.test(filter);
}

/** Whether the filter matches the name. This is the simple reference implementation that the trie is tested against. */
export function filterMatches(filter: string, name: string): boolean {
  if (name.startsWith('$') && (filter.startsWith('+') || filter.startsWith('#'))) return false; // [MQTT-4.7.2-1]
  const pattern = filter.split('/');
  const levels = name.split('/');
  for (const [at, level] of pattern.entries()) {
    if (level === '#') return true; // the parent level too: `sport/#` matches `sport`
    if (at >= levels.length || (level !== '+' && level !== levels[at])) return false;
  }
  return pattern.length === levels.length;
}

/** Whether some name matches both filters. May give false positives for names that begin with `$`. */
export function filtersMeet(a: string, b: string): boolean {
  if (differBeforeWildcard(a, b)) return false;
  const left = a.split('/');
  const right = b.split('/');
  for (let at = 0; ; at++) {
    const x = left[at];
    const y = right[at];
    if (x === '#' || y === '#') return true;
    if (x === undefined || y === undefined) return x === y;
    if (x !== y && x !== '+' && y !== '+') return false;
  }
}

/** Does every name that `inner` matches also match `outer`? */
export function filterCovers(outer: string, inner: string): boolean {
  if (differBeforeWildcard(outer, inner)) return false;
  if (/^[+#]/.test(outer) && inner.startsWith('$')) return false;
  const wide = outer.split('/');
  const narrow = inner.split('/');
  for (let at = 0; ; at++) {
    const x = wide[at];
    const y = narrow[at];
    if (x === '#') return true;
    if (x === undefined || y === undefined) return x === y;
    if (y === '#' || (x !== '+' && x !== y)) return false;
  }
}

/** Rules out most pairs of filters without splitting them. Each PUBLISH is compared with all of its user's rules. */
function differBeforeWildcard(a: string, b: string): boolean {
  for (let at = 0; at < a.length && at < b.length; at++) {
    const x = a.charCodeAt(at);
    const y = b.charCodeAt(at);
    if (x === 0x2b || x === 0x23 || y === 0x2b || y === 0x23) return false;
    if (x !== y) return true;
  }
  return false;
}

function tooLong(text: string): string | undefined {
  if (text.length * 3 <= MAX_NAME_BYTES || Buffer.byteLength(text) <= MAX_NAME_BYTES) return undefined;
  return `is longer than ${MAX_NAME_BYTES} bytes`;
}

/** Turns an MQTT topic name into an AMQP routing key, and back. */
export function swapSeparators(name: string): string {
  return name.replace(/[./]/g, (separator) => (separator === '.' ? '/' : '.'));
}
