import { mkdir, mkdtemp, rm, rmdir } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { isStorageError, type MetaEvent } from '@robustmq/core';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { openLevelMeta } from '@robustmq/meta';
import { afterEach, describe, expect, it } from 'vitest';
import { FaultyLevel } from './faulty-level.ts';

const cleanups: (() => Promise<unknown>)[] = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

async function faultyMeta() {
  const dir = await mkdtemp(join(tmpdir(), 'robust-meta-'));
  cleanups.push(() => rm(dir, { recursive: true, force: true }));
  const db = new FaultyLevel(dir);
  const clock = new VirtualClock();
  const meta = await openLevelMeta({ dir, clock, database: () => db });
  cleanups.push(() => meta.close());
  return { meta, db, clock, dir };
}

const put = (id: string, key: string, guard?: number) => ({
  id,
  puts: [{ key, value: Buffer.from(id) }],
  ...(guard === undefined ? {} : { guards: [{ key, revision: guard }] }),
});
const codeAndOutcome = (error: unknown) => (isStorageError(error) ? `${error.code} ${error.outcome}` : error);

/** Advances the clock until Meta is healthy. Each attempt to reopen does real I/O. */
async function waitUntilHealthy({ meta, clock }: Awaited<ReturnType<typeof faultyMeta>>): Promise<void> {
  while (meta.health().status !== 'ok') {
    await clock.advance(100);
    await new Promise((resolve) => setImmediate(resolve));
  }
}

describe('Meta on LevelDB after a failed write', () => {
  it('reopens the database and continues without a restart', async () => {
    const { meta, db } = await faultyMeta();
    await meta.commit(put('a', 'k'));
    db.fault = 'before';
    expect(await meta.commit(put('b', 'k')).catch(codeAndOutcome)).toBe('META_UNAVAILABLE none');
    db.fault = undefined;
    expect(await meta.commit(put('b', 'k', 1))).toEqual({ ok: true, revision: 2 });
    expect(meta.health()).toEqual({ status: 'ok', detail: '' });
  });

  it('reports a commit that was applied anyway as successful, to the caller and to watchers', async () => {
    const { meta, db } = await faultyMeta();
    await meta.commit(put('a', 'k'));
    const abort = new AbortController();
    const watching = (async () => {
      const seen: MetaEvent[] = [];
      for await (const events of meta.watch({ prefix: '', from: 1, signal: abort.signal })) {
        seen.push(...events);
        if (seen.length === 2) return seen.map(({ type, key, revision }) => `${type} ${key} ${revision}`);
      }
    })();
    db.fault = 'after';
    expect(await Promise.all([meta.commit(put('b', 'k', 1)), meta.commit(put('c', 'j', 0))])).toEqual([
      { ok: true, revision: 2 },
      { ok: true, revision: 3 },
    ]);
    expect(await watching).toEqual(['put k 2', 'put j 3']);
  });

  it('serves reads while the disk rejects writes, and resumes writes afterwards', async () => {
    const broken = await faultyMeta();
    const { meta, db, clock, dir } = broken;
    await meta.commit(put('a', 'k'));
    const probe = join(dir, 'PROBE');
    await mkdir(probe); // blocks the probe file that tests the disk
    db.fault = 'before';
    expect(await meta.commit(put('b', 'k')).catch(codeAndOutcome)).toBe('META_UNAVAILABLE unknown');
    await clock.advance(100_000);
    expect((await meta.get('k'))?.revision).toBe(1);
    expect((await meta.list({ prefix: '' })).entries).toHaveLength(1);
    expect(meta.health().status).toBe('failed');
    db.fault = undefined;
    await rmdir(probe);
    await waitUntilHealthy(broken);
    expect(await meta.commit(put('b', 'k', 1))).toEqual({ ok: true, revision: 2 });
  });

  it('reports failed health and retries on a timer until the database opens', async () => {
    const broken = await faultyMeta();
    const { meta, db } = broken;
    await meta.commit(put('a', 'k'));
    db.fault = 'after';
    db.opens = false;
    expect(await meta.commit(put('b', 'k')).catch(codeAndOutcome)).toBe('META_UNAVAILABLE unknown');
    expect(await meta.commit(put('b', 'k')).catch(codeAndOutcome)).toBe('META_UNAVAILABLE unknown');
    expect(await meta.commit(put('c', 'k')).catch(codeAndOutcome)).toBe('META_UNAVAILABLE none');
    expect(meta.health()).toMatchObject({ status: 'failed', detail: expect.stringContaining('no space left') });
    db.fault = undefined;
    db.opens = true;
    await waitUntilHealthy(broken);
    expect(await meta.commit(put('b', 'k'))).toEqual({ ok: true, revision: 2 });
    expect(await meta.commit(put('c', 'k', 2))).toEqual({ ok: true, revision: 3 });
    expect((await meta.get('k'))?.revision).toBe(3);
  });

  it('fails only the commit whose row is damaged', async () => {
    const { meta, db } = await faultyMeta();
    await meta.commit(put('a', 'bad'));
    await meta.commit(put('b', 'good'));
    await db.put('d/bad', Buffer.from('not a row'));
    const [bad, good] = await Promise.allSettled([meta.commit(put('c', 'bad', 1)), meta.commit(put('d', 'good', 2))]);
    expect(bad).toMatchObject({ reason: { code: 'CORRUPT' } });
    expect(good).toMatchObject({ value: { ok: true, revision: 3 } });
    expect(meta.health().status).toBe('ok');
    expect(await meta.commit(put('e', 'good', 3))).toMatchObject({ ok: true });
  });

  it('finishes the current write group on close, and rejects queued commits with CLOSED', async () => {
    const { meta, db } = await faultyMeta();
    await meta.commit(put('a', 'k'));
    let open = (): void => {};
    db.gate = new Promise((resolve) => {
      open = resolve;
    });
    const atWrite = new Promise<void>((resolve) => {
      db.onWrite = resolve;
    });
    const first = meta.commit(put('b', 'k', 1));
    await atWrite;
    const second = meta.commit(put('c', 'k', 1)).catch(codeAndOutcome);
    const closing = meta.close();
    open();
    expect(await first).toEqual({ ok: true, revision: 2 });
    expect(await second).toBe('CLOSED none');
    await closing;
  });
});
