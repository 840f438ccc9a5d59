import { expect, it } from 'vitest';
import { put } from '../port-suite.ts';
import { realNodes, tlsOf } from './real-nodes.ts';

const { node, open, createCluster } = realNodes();

it('a member that starts with unusable certificates picks up new ones while it waits', async () => {
  const tls = tlsOf('server', 'authority');
  const { begin } = await createCluster({ tls });
  const second = await node({ begin, tls });
  await (await open(second)).close();
  const two = await open({ ...second, tls: { ...tls, ca: [] }, renewable: (useTls) => useTls(tls) });
  expect(await two.commit(put('a', 'topics/a', 'a'))).toMatchObject({ ok: true });
}, 120_000);
