/** A key-value store in a log file, with the one bug that its settings name. */
import { appendFileSync, closeSync, openSync, readFileSync, statSync, truncateSync, writeSync } from 'node:fs';
import { setImmediate } from 'node:timers/promises';
import { storeEngine, sync } from './store-engine.ts';

/** The rows of each open store, which its connections share. */
const databases = new Map<string, Map<string, string>>();

const SMALL = {
  maxKeyBytes: 130,
  maxValueBytes: 8000,
  maxBatchChanges: 8,
  maxBatchBytes: 16_000,
  maxRangeEntries: 1024,
  maxRangeBytes: 80_000,
};

export default storeEngine('key-value', ({ path, bug }) => {
  const file = `${path}/log`;
  const rows = databases.get(file) ?? replay(file, bug);
  sync(path);
  databases.set(file, rows);
  const cache = new Map();
  let buffered = '';
  let lock: Promise<unknown> = Promise.resolve();
  const encoding = bug === 'stores text' ? 'utf8' : 'latin1';
  const text = (bytes) => bytes?.toString(encoding);
  const bytes = (text) => (text === undefined ? undefined : Buffer.from(text, encoding));

  function append(line) {
    if (bug === 'ignores short writes') {
      const fd = openSync(file, 'a');
      writeSync(fd, line);
      closeSync(fd);
    } else {
      const { size } = statSync(file);
      try {
        appendFileSync(file, line);
      } catch (error) {
        if (bug === 'stops at an entry torn by a crash') truncateSync(file, size);
        throw error;
      }
    }
    try {
      if (bug !== 'never syncs') sync(file);
    } catch (error) {
      if (bug !== 'repeats a failed sync') throw error;
      sync(file);
    }
  }

  function commit(changes) {
    const size = changes.reduce((sum, { key, value }) => sum + key.length + (value?.length ?? 0), 0);
    if (bug === 'declares limits' && (changes.length > SMALL.maxBatchChanges || size > SMALL.maxBatchBytes))
      throw new Error('too large');
    const pairs = changes
      .filter(({ type, key }) => !(bug === 'ignores conflicts' && type === 'put' && rows.has(text(key))))
      .map(({ key, value }) => [text(key).slice(0, bug === 'truncates keys' ? 128 : undefined), text(value) ?? null]);
    const logged = bug === 'logs no deletes' ? pairs.filter(([, value]) => value !== null) : pairs;
    const line = `\n${JSON.stringify(logged)}\t`;
    if (bug === 'buffers writes') buffered += line;
    else append(line);
    apply(rows, pairs);
    cache.clear();
  }

  async function batch(changes, condition) {
    if (condition && rows.get(text(condition.key)) !== text(condition.value)) {
      if (bug === 'does not roll back') commit(changes.slice(0, 1));
      return bug === 'returns a row count' ? 0 : false;
    }
    if (bug === 'locks only its connection' || (bug === 'cannot lock a missing row' && !condition?.value))
      await setImmediate();
    if (bug === 'splits large batches') while (changes.length > 100) commit(changes.splice(0, 100));
    if (bug === 'deletes apart')
      return ['put', 'del'].map((type) => commit(changes.filter((each) => each.type === type)));
    if (bug !== 'has no transaction') return commit(changes);
    for (const change of changes) await setImmediate(commit([change]));
  }

  return {
    demands: bug === 'declares limits' ? SMALL : undefined,
    async get(key) {
      if (bug !== 'caches reads' || !cache.has(text(key))) cache.set(text(key), rows.get(text(key)));
      const value = cache.get(text(key));
      if (bug === 'returns null') return bytes(value) ?? null;
      return bug === 'takes empty for missing' && !value ? undefined : bytes(value);
    },
    range: async ({ gte, lt, limit }) =>
      [...rows.keys()]
        .filter((key) => key >= text(gte) && (bug === 'uses BETWEEN' ? key <= text(lt) : key < text(lt)))
        .sort(bug === 'sorts by locale' ? (a, b) => a.localeCompare(b) : undefined)
        .slice(0, bug === 'reads one page' ? Math.min(limit, 1000) : limit)
        .map((key) => [bytes(key), bytes(rows.get(key))]),
    batch: (changes, condition) => (lock = lock.catch(() => {}).then(() => batch(changes, condition))),
    async clear({ gte, lt }) {
      const keys = [...rows.keys()].filter((key) => key >= text(gte) && key < text(lt)).map(bytes);
      commit([...keys, ...(bug === 'clears its upper bound' ? [lt] : [])].map((key) => ({ type: 'del', key })));
    },
    async close() {
      appendFileSync(file, buffered);
      databases.delete(file);
    },
  };
});

function replay(file: string, bug: string): Map<string, string> {
  const rows = new Map();
  try {
    for (const line of readFileSync(file, { encoding: 'utf8', flag: 'a+' }).split('\n')) {
      if (bug === 'skips long entries at its start' && line.length > 2 ** 20) continue;
      if (line.endsWith('\t')) apply(rows, JSON.parse(line));
      else if (bug.startsWith('stops at') && line !== '') break;
    }
  } catch (error) {
    if (bug !== 'starts empty after a read error') throw error;
  }
  return rows;
}

function apply(rows, pairs): void {
  for (const [key, value] of pairs)
    if (value === null) rows.delete(key);
    else rows.set(key, value);
}
