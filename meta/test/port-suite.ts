import { META_LIMITS } from '@robustmq/core/internal/meta';
import { describe, expect, it } from 'vitest';

/**
 * Tests the Meta interface's contract against one implementation.
 * @param open returns an empty `{ meta }`. Its `compact()` discards old changes. Its `lose()` loses the response to the
 * next commit, until the function that it returns is called.
 */
export function portSuite(name, open) {
  describe(`the Meta interface over ${name}`, () => {
    it('applies a commit only when every guard holds', async () => {
      const { meta } = await open();
      const first = await meta.commit(put('a', 'k', '1', 0));
      expect(first).toEqual({ ok: true, revision: expect.any(Number) });
      expect(await meta.commit(put('b', 'k', '2', 0))).toEqual({ ok: false, key: 'k', revision: first.revision });
      expect(await value(meta, 'k')).toBe('1');
      const guards = [
        { key: 'k', revision: first.revision },
        { key: 'other', revision: 7 },
      ];
      expect(await meta.commit({ ...put('c', 'k', '3'), guards })).toEqual({ ok: false, key: 'other', revision: 0 });
      expect(await meta.commit(put('d', 'k', '3', first.revision))).toMatchObject({ ok: true });
      expect(await meta.get('missing')).toBeUndefined();
    });

    it('applies a mutation once however often its id is sent', async () => {
      const { meta } = await open();
      const first = await meta.commit(put('once', 'k', '1'));
      const second = await meta.commit(put('other', 'k', '2'));
      expect(second.revision).toBeGreaterThan(first.revision);
      expect(await meta.commit(put('once', 'k', '1'))).toEqual(first);
      expect(await value(meta, 'k')).toBe('2');
    });

    it('rejects a resent mutation that it rejected before, even if the guard now holds', async () => {
      const { meta } = await open();
      const { revision } = await meta.commit(put('a', 'k', '1', 0));
      const refused = await meta.commit(put('late', 'k', '2', 0));
      await meta.commit({ id: 'c', deletes: ['k'] });
      expect(refused).toEqual({ ok: false, key: 'k', revision });
      expect(await meta.commit(put('late', 'k', '2', 0))).toEqual(refused);
      expect(await meta.commitEach([put('late', 'k', '2', 0)])).toEqual([refused]);
      expect(await meta.get('k')).toBeUndefined();
    });

    it('evaluates the mutations of commitEach one by one, in order', async () => {
      const { meta } = await open();
      const results = await meta.commitEach([put('a', 'x', '1', 0), put('b', 'x', '2', 0), put('c', 'y', '1', 0)]);
      expect(results.map(({ ok }) => ok)).toEqual([true, false, true]);
      const many = Array.from({ length: 300 }, (_, i) => put(`m${i}`, `many/${i}`, `${i}`, 0));
      const deletes = ['many/7', 'many/299'];
      const all = await meta.commitEach([...many, { id: 'd', deletes }, put('e', 'many/7', 'new', 0), many[8]]);
      expect(all.filter(({ ok }) => ok)).toHaveLength(303);
      expect(all[302]).toEqual(all[8]);
      expect((await meta.list({ prefix: 'many/' })).entries).toHaveLength(299);
      expect(await value(meta, 'many/7')).toBe('new');
    });

    it('deletes a key that a commit both puts and deletes, and keeps the last of two puts', async () => {
      const { meta } = await open();
      await meta.commit(put('a', 'k', '1'));
      await meta.commit({ ...put('b', 'k', '2'), deletes: ['k', 'k', 'never'] });
      expect(await meta.get('k')).toBeUndefined();
      await meta.commit({ id: 'c', puts: [...put('', 'k', 'first').puts, ...put('', 'k', 'last').puts] });
      expect(await value(meta, 'k')).toBe('last');
    });

    it('lists by prefix in order, in pages', async () => {
      const { meta } = await open();
      for (const key of ['b/2', 'a/1', 'b/1', 'b/3', 'c/1']) await meta.commit(put(key, key, key));
      const page = await meta.list({ prefix: 'b/', limit: 2 });
      expect(page.entries.map(({ key }) => key)).toEqual(['b/1', 'b/2']);
      expect(page.more).toBe(true);
      const rest = await meta.list({ prefix: 'b/', after: 'b/2', limit: 2 });
      expect(rest.entries.map(({ key }) => key)).toEqual(['b/3']);
      expect(rest.more).toBe(false);
      expect((await meta.list({ prefix: 'b/', after: 'a/9' })).entries).toHaveLength(3);
      expect((await meta.list({ prefix: 'b/', after: 'c' })).entries).toHaveLength(0);
      expect(rest.revision).toBeGreaterThanOrEqual(rest.entries[0].revision);
    });

    it('lists keys with any Unicode characters', async () => {
      const { meta } = await open();
      await meta.commit(put('wide', 'user/𠮷田', 'x'));
      expect((await meta.list({ prefix: 'user/' })).entries.map(({ key }) => key)).toEqual(['user/𠮷田']);
    });

    it('delivers each change to a watcher once, in order, from the requested revision', async () => {
      const { meta } = await open();
      await meta.commit(put('a', 't/1', 'old'));
      const { revision } = await meta.list({ prefix: 't/' });
      const watching = collectEvents(meta, { prefix: 't/', from: revision }, 3);
      await meta.commit(put('b', 'other/1', 'x'));
      await meta.commit({ ...put('c', 't/2', 'v'), deletes: ['t/1', 't/none'] });
      const last = await meta.commit(put('d', 't/3', 'v'));
      const seen = await watching;
      expect(seen.flat().map(({ type, key }) => `${type} ${key}`)).toEqual(['put t/2', 'delete t/1', 'put t/3']);
      expect(seen).toHaveLength(2);
      expect(seen[1][0]).toMatchObject({ revision: last.revision, value: Buffer.from('v') });
      // a watcher that starts later gets the same events
      expect(await collectEvents(meta, { prefix: 't/', from: revision }, 3)).toEqual(seen);
    });

    it('fails a watch from a compacted revision with META_COMPACTED', async () => {
      const { meta, compact } = await open();
      const { revision } = await meta.commit(put('a', 'k', '1'));
      for (const id of ['b', 'c']) await meta.commit(put(id, 'k', id));
      await compact();
      const late = collectEvents(meta, { prefix: 'k', from: revision }, 1);
      await expect(late).rejects.toMatchObject({ code: 'META_COMPACTED' });
    });

    it('accepts mutations at the limits and rejects larger ones', async () => {
      const { meta } = await open();
      const keys = (count) => Array.from({ length: count }, (_, i) => `k${i}`);
      const puts = keys(META_LIMITS.operations).map((key) => ({ key, value: Buffer.from('v') }));
      expect(await meta.commit({ id: 'a', puts })).toMatchObject({ ok: true });
      const guards = keys(64).map((key) => ({ key, revision: 0 }));
      expect(await meta.commit({ id: 'b', guards, deletes: keys(64) })).toMatchObject({ ok: false, key: 'k0' });
      expect(await meta.commit({ id: 'c', deletes: keys(META_LIMITS.operations) })).toMatchObject({ ok: true });
      expect((await meta.list({ prefix: 'k' })).entries).toEqual([]);
      const many = { id: 'd', deletes: keys(META_LIMITS.operations + 1) };
      await expect(meta.commit(many)).rejects.toMatchObject({ code: 'META_LIMIT', outcome: 'none' });

      const large = (id, bytes) => ({ id, puts: [{ key: 'k', value: new Uint8Array(bytes) }] });
      expect(await meta.commit(large('e', META_LIMITS.bytes - 1))).toMatchObject({ ok: true });
      expect((await meta.get('k')).value).toHaveLength(META_LIMITS.bytes - 1);
      await expect(meta.commit(large('f', META_LIMITS.bytes))).rejects.toMatchObject({ code: 'META_LIMIT' });
    });

    it('keeps concurrent commits atomic', async () => {
      const { meta } = await open();
      const all = Array.from({ length: 50 }, (_, i) => meta.commit(put(`r${i}`, 'slot', `${i}`, 0)));
      expect((await Promise.all(all)).filter(({ ok }) => ok)).toHaveLength(1);
    });
  });
}

/** Tests for implementations whose responses can be lost. */
export function lostResponseSuite(name, open) {
  it(`${name}: a commit whose response is lost fails with META_UNAVAILABLE and outcome unknown, and a retry applies it once`, async () => {
    const { meta, lose } = await open();
    await meta.commit(put('a', 'k', '1', 0));
    const restore = await lose();
    const lost = put('b', 'new', '2', 0);
    await expect(meta.commit(lost)).rejects.toMatchObject({ code: 'META_UNAVAILABLE', outcome: 'unknown' });
    await restore();
    const again = await meta.commit(lost);
    expect(again).toMatchObject({ ok: true });
    expect((await meta.get('new')).revision).toBe(again.revision);
  });
}

export function put(id, key, text, revision) {
  const puts = [{ key, value: Buffer.from(text) }];
  return revision === undefined ? { id, puts } : { id, puts, guards: [{ key, revision }] };
}

async function value(meta, key) {
  const restore = await meta.get(key);
  return restore && Buffer.from(restore.value).toString();
}

/** Collects events, grouped by commit, until there are `count` of them. */
async function collectEvents(meta, options, count) {
  const abort = new AbortController();
  const seen = [];
  for await (const events of meta.watch({ ...options, signal: abort.signal })) {
    seen.push(events.map((event) => (event.value ? { ...event, value: Buffer.from(event.value) } : event)));
    if (seen.flat().length === count) abort.abort();
  }
  return seen;
}
