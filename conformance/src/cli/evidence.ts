import type { EngineDefinition } from '@robustmq/core';
import { REMOTE_SYNCS } from '../faults-os/observed-syncs.ts';
import { checksOf } from '../promises.ts';
import type { Proof } from './prove.ts';

/** What a run says about one thing that an engine must do. */
export interface Evidence {
  readonly what: string;
  readonly ids: readonly string[];
  /** If it was not tested: why, and what would test it. */
  readonly reason?: string;
}

export interface Summary {
  readonly proven: readonly Evidence[];
  readonly notTested: readonly Evidence[];
  /** Whether everything that the declared durability rests on was tested, and passed. */
  readonly isDurabilityProven: boolean;
}

interface Guarantee {
  readonly what: string;
  /** Any one of them proves it. The first that was not tested gives the reason. */
  readonly ids: readonly string[];
}

const ofStores = (number: string): string[] => [`KV-${number}`, `OBJECT-${number}`];

const KILLS = {
  what: 'acknowledged data survives kill -9',
  ids: [...ofStores('013'), ...ofStores('020'), 'SHARD-240'],
};
const SYNCS = { what: 'data is synced before it is acknowledged', ids: [...ofStores('018'), 'SHARD-315', 'SHARD-200'] };
const WRITES = { what: 'failed writes are reported', ids: [...ofStores('017'), 'SHARD-314', 'SHARD-210'] };
const READS = {
  what: 'failed reads, syncs, renames and deletions are reported',
  ids: [...ofStores('019'), 'SHARD-316', 'SHARD-287'],
};
const OF_SERVICES: readonly Guarantee[] = [
  { what: 'broken connections are reported', ids: [...ofStores('014'), ...ofStores('023'), 'SHARD-210'] },
  { what: 'error replies are reported', ids: [...ofStores('015'), 'SHARD-313'] },
  { what: 'data survives a restart of the service', ids: [...ofStores('016'), 'SHARD-303'] },
];
/** These pass only if the engine's own process writes the data to disk. */
const LOCAL_IDS = [...ofStores('017'), 'SHARD-314', ...SYNCS.ids];

export function summarize({ subject, cards }: Proof, passed: readonly string[], failed: readonly string[]): Summary {
  const { definition } = subject;
  const reasons = new Map(cards.flatMap(({ notTested = [] }) => notTested.map(({ id, reason }) => [id, reason])));
  const ran = [...passed, ...failed, ...cards.flatMap(({ notClaimed }) => notClaimed)];
  const isLocal =
    subject.service === undefined &&
    (definition.capabilities.placement !== 'cluster' || LOCAL_IDS.some((id) => passed.includes(id)));
  const guarantees = guaranteesOf(definition, isLocal);
  const proven: Evidence[] = [];
  const notTested: Evidence[] = [];
  for (const guarantee of guarantees) {
    const { what } = guarantee;
    const ids = guarantee.ids.filter((id) => checksOf(definition).some((check) => check.id === id));
    if ([...ids, ...(guarantee === WRITES || guarantee === KILLS ? READS.ids : [])].some((id) => failed.includes(id)))
      continue;
    // faults in ctx.fs prove nothing about an engine's other files, so the first check that applies decides
    const id = ids.find((each) => passed.includes(each) || reasons.has(each));
    if (id !== undefined && passed.includes(id))
      proven.push({ what, ids: ids.filter((each) => passed.includes(each)) });
    else if (guarantee === SYNCS && definition.capabilities.durability === 'quorum')
      notTested.push({ what, ids: [], reason: REMOTE_SYNCS });
    else if (id !== undefined) notTested.push({ what, ids: [id], reason: reasons.get(id) ?? '' });
    else {
      const isLeftOut = ids.some((each) => !ran.includes(each));
      const reason = isLeftOut ? 'left out: run the whole suite' : 'no check applies to this engine: test it yourself';
      notTested.push({ what, ids: [], reason });
    }
  }
  const covered = [...notTested, ...(isLocal ? OF_SERVICES : [])].flatMap(({ ids }) => ids);
  const others = [...reasons].filter(([id]) => ![...covered, ...passed, ...failed].includes(id));
  for (const reason of new Set(others.map(([, text]) => text)))
    notTested.push({
      what: 'other checks',
      ids: others.filter((each) => each[1] === reason).map(([id]) => id),
      reason,
    });
  const hasMustFailed = checksOf(definition).some(({ id, level }) => level === 'MUST' && failed.includes(id));
  // few machines let strace attach, and a store that maps its files makes no read calls
  const isDurabilityProven =
    !hasMustFailed && guarantees.every((each) => each === READS || proven.some(({ what }) => what === each.what));
  return { proven, notTested, isDurabilityProven };
}

function guaranteesOf({ capabilities: { durability, append } }: EngineDefinition, isLocal: boolean): Guarantee[] {
  if (durability === 'none') return [];
  return [
    ...(append ? [KILLS] : []),
    ...(durability === 'fsync' || durability === 'quorum' ? [SYNCS] : []),
    ...(isLocal ? [WRITES, READS] : OF_SERVICES),
  ];
}

export function describeEvidence({ what, ids, reason }: Evidence): string {
  return `${what}${ids.length === 0 ? '' : ` (${ids.join(', ')})`}${reason === undefined ? '' : `; ${reason}`}`;
}
