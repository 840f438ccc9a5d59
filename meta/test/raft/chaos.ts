/**
 * Clients commit through three members while messages are lost, links are cut and members stop: `node
 * meta/test/raft/chaos.ts SECONDS SEED`.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { put } from '../port-suite.ts';
import { LocalMembers } from './local-members.ts';

const IDS = [1, 2, 3];
/** Low enough that a member that was down sometimes needs a snapshot. */
const KEPT_ENTRIES = 20;

/** @returns descriptions of the violations, and commit counts */
export async function chaos({ seconds, seed }) {
  const random = new SeededRandom(seed);
  const local = new LocalMembers();
  const wrong = [];
  const acknowledged = new Map();
  const refused = new Set();
  const unknown = new Set();
  const cuts = new Set();
  let loss = 0.05;
  let newest = 0;
  let isOver = false;
  local.lose = (from, to) => cuts.has(`${from}>${to}`) || random.next() < loss;
  const restart = async (id) => {
    await local.restart(id);
    local.members.get(id).log.keep = KEPT_ENTRIES;
  };
  const pick = () => IDS[Math.floor(random.next() * IDS.length)];

  /** Every other commit also updates a row that all clients contend for. */
  async function write(id, client, number) {
    const key = `log/${client}-${number}`;
    const { client: meta } = local.members.get(id);
    const before = newest;
    const row = await retryUntilAnswered(() => meta.get('shared'));
    const revision = row?.revision ?? 0;
    if (revision < before)
      wrong.push(`member ${id} read stale revision ${revision} after revision ${before} was acknowledged`);
    const mutation = put(key, key, 'v', 0);
    if (number % 2 === 0) {
      mutation.puts.push({ key: 'shared', value: Buffer.from(key) });
      mutation.guards.push({ key: 'shared', revision });
    }
    unknown.add(key);
    const result = await retryUntilAnswered(() => meta.commit(mutation));
    unknown.delete(key);
    if (!result.ok) refused.add(key);
    else acknowledged.set(key, result.revision);
    if (result.ok && number % 2 === 0) newest = Math.max(newest, result.revision);
  }

  async function run(id, client) {
    for (let number = 0; !isOver; number++)
      try {
        await write(id, client, number);
      } catch (error) {
        if (error.code !== 'CLOSED') wrong.push(`${error?.stack ?? error}`);
        await sleep(10); // this client's member is stopped
      }
  }

  for (const id of IDS) await local.start(id, IDS);
  const clients = [...IDS, ...IDS].map(run);
  for (const until = performance.now() + 1000 * seconds; performance.now() < until;) {
    await sleep(200 + 1000 * random.next());
    const dice = random.next();
    const id = pick();
    if (dice < 0.5) {
      await local.stop(id);
      await sleep(1000 * random.next());
      await restart(id);
    } else if (dice < 0.75) {
      for (const cut of [`${id}>${pick()}`, `${pick()}>${id}`]) cuts.add(cut);
      await sleep(2000 * random.next());
      cuts.clear();
    } else loss = 0.1 * random.next();
  }
  isOver = true;
  loss = 0;
  await Promise.all(clients);

  for (const [id, { client, failure }] of local.members) {
    if (failure !== undefined) wrong.push(`member ${id} failed: ${failure}`);
    const rows = new Map();
    for (let after: string | undefined, more = true; more;) {
      const page = await retryUntilAnswered(() =>
        client.list({ prefix: 'log/', ...(after !== undefined && { after }) }),
      );
      for (const { key, revision } of page.entries) rows.set(key, revision);
      after = page.entries.at(-1)?.key;
      more = page.more;
    }
    for (const [key, revision] of acknowledged)
      if (rows.get(key) !== revision)
        wrong.push(`${key} was acknowledged at revision ${revision}, but member ${id} has revision ${rows.get(key)}`);
    for (const key of rows.keys())
      if (refused.has(key) || !(acknowledged.has(key) || unknown.has(key)))
        wrong.push(`member ${id} has ${key}, which was refused or never written`);
  }
  await local.close();
  return { wrong, acknowledged: acknowledged.size, refused: refused.size, unknown: unknown.size };
}

/** Retries while Meta is unavailable, so that a mutation's outcome is always known. */
async function retryUntilAnswered(request) {
  for (;;)
    try {
      return await request();
    } catch (error) {
      if (error.code !== 'META_UNAVAILABLE') throw error;
    }
}

if (import.meta.main) {
  const [seconds = '30', seed = '1'] = process.argv.slice(2);
  const { wrong, ...counts } = await chaos({ seconds: Number(seconds), seed: Number(seed) });
  console.log(counts, wrong.length === 0 ? 'no violations' : wrong.slice(0, 20).join('\n'));
  process.exitCode = wrong.length === 0 ? 0 : 1;
}
