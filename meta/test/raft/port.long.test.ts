import { afterEach } from 'vitest';
import { portSuite, put } from '../port-suite.ts';
import { LocalMembers } from './local-members.ts';

const cleanups = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

async function members(count) {
  const local = new LocalMembers();
  cleanups.push(() => local.close());
  const ids = Array.from({ length: count }, (_, i) => i + 1);
  const clients = await Promise.all(ids.map((id) => local.start(id, ids)));
  const meta = clients.at(-1);
  const compact = () => meta.commitEach(Array.from({ length: 4001 }, (_, i) => put(`id-${i}`, 'x', `${i}`)));
  return { meta, compact };
}

portSuite('one member of a cluster', () => members(1));
portSuite('one of three members', () => members(3));
