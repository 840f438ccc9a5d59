import {
  applyMeta,
  emptyMetaState,
  META_OPEN_MUTATIONS,
  MetaClientSession,
  settleMeta,
} from '@robustmq/core/internal/meta';
import { expect, it } from 'vitest';

/** Creates a Meta member that keeps its rows in a map. */
function member() {
  const state = emptyMetaState();
  const rows = new Map<string, number>();
  const take = (entry) => {
    const outcome = applyMeta(entry, state, (key) => rows.get(key) ?? 0);
    settleMeta(entry, outcome, state);
    for (const event of outcome.commits.flatMap(({ events }) => events))
      if (event.type === 'put') rows.set(event.key, event.revision);
      else rows.delete(event.key);
    return outcome;
  };
  const send = (...mutations) => take({ type: 'mutations', mutations }).results;
  return { state, rows, take, send };
}

const value = Buffer.from('v');
const create = (id, key) => ({ id, guards: [{ key, revision: 0 }], puts: [{ key, value }] });

it('gives a duplicate of a rejected create the same result, even though the key has since been deleted', () => {
  const { take, send, rows } = member();
  take({ type: 'session-begun', session: 's' });
  const client = new MetaClientSession('s');
  const refused = client.send(create('2', 'k'));
  const conflict = { ok: false, key: 'k', revision: 1 };
  expect(send(client.send(create('1', 'k')), refused)).toEqual([{ ok: true, revision: 1 }, conflict]);
  send(client.send({ id: '3', deletes: ['k'] }));
  expect(send(refused, client.send(create('2', 'k')))).toEqual([conflict, conflict]);
  expect(rows.size).toBe(0);
});

it('rejects duplicates of mutations whose results the client has seen, and drops those results', () => {
  const { take, send, state } = member();
  take({ type: 'session-begun', session: 's' });
  const client = new MetaClientSession('s');
  const first = client.send(create('first', 'k'));
  send(first);
  for (let n = 0; n < META_OPEN_MUTATIONS; n++) send(client.send({ id: `${n}`, deletes: ['k'] }));
  expect(state.sessions.get('s')?.results.size).toBe(META_OPEN_MUTATIONS);
  expect(send(first)).toMatchObject([{ code: 'META_UNAVAILABLE', outcome: 'none', retryable: false }]);
  const ahead = { ...first, number: 3 * META_OPEN_MUTATIONS };
  expect(send(ahead)).toMatchObject([{ code: 'META_LIMIT' }]);
});

it('rejects mutations from an ended session without affecting other sessions', () => {
  const { take, send, rows } = member();
  for (const session of ['a', 'b']) take({ type: 'session-begun', session });
  take({ type: 'session-ended', session: 'a' });
  const results = send(
    new MetaClientSession('a').send(create('1', 'a')),
    new MetaClientSession('b').send(create('1', 'b')),
  );
  expect(results).toMatchObject([{ code: 'META_UNAVAILABLE', outcome: 'none' }, { ok: true }]);
  expect([...rows.keys()]).toEqual(['b']);
});

it('never lowers the feature level', () => {
  const { take, state } = member();
  for (const level of [1, 3, 2]) take({ type: 'feature-level', level });
  expect(state.featureLevel).toBe(3);
});
