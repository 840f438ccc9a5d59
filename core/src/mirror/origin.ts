/** The rules by which the shards of mirrors, and of former mirrors, differ from others. */

import { StorageError } from '../runtime/errors.ts';
import type { Origin } from '../shard/features.ts';
import type { Topic } from '../topic.ts';
import { mirrorRefusal } from '../topics/mirrored/refusal.ts';
import { appliedRetention, ownRetention, UNLIMITED } from '../topics/mirrored/settings.ts';
import { arrivedAt } from '../topics/restored-start.ts';
import { allowedExcess, retentionDates } from './ages.ts';
import { confirmDuplicate } from './shared-ids.ts';

/** A topic that a restore has made from a mirror has only an annotation, so every topic needs these. */
const CLIENTS: Origin = { retention: appliedRetention, arrivedAt, dates: retentionDates, allowedExcess };

const PROMOTED: Origin = {
  ...CLIENTS,
  admit: (shard, _, [first], append) =>
    append().then((result) => (result.duplicate && first ? confirmDuplicate(shard, first, result) : result)),
};

const MIRRORED: Origin = {
  ...CLIENTS,
  isCopy: true,
  // a source does not tell how far it has compacted, and a mirror that never compacted would grow without limit
  minCompactionLagMs: 3_600_000,
  async admit(shard, { topic, store, where }, [first]) {
    if (!store.head.mirror?.isPromoted) throw mirrorRefusal(topic);
    // clients must retry: the topic may be writable already, without this node knowing
    if (first !== undefined) shard.expectAgain(first);
    throw new StorageError('NODE_DOWN', `the mirror of the source ${topic.mirror?.source} is being promoted`, {
      where,
    });
  },
  refusal: mirrorRefusal,
  takesMarkers: ({ mirror }) => mirror?.isPromoted === true,
  isDatedByRecords: ({ mirror }) => mirror?.details?.kind === 'kafka',
  afterLoss: ({ mirror }) => ({ mirror: { ...mirror, isLost: true } }),
  retention: (topic) => (topic.mirror?.hasOwnRetention ? appliedRetention(topic) : UNLIMITED),
  ownRetention: (topic) => (topic.mirror?.hasOwnRetention ? ownRetention(topic) : UNLIMITED),
};

export function originOf({ mirror, promoted }: Topic): Origin {
  return mirror !== undefined ? MIRRORED : promoted !== undefined ? PROMOTED : CLIENTS;
}
