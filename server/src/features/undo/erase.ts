/** `topic delete --erase`: it succeeds only if nothing keeps the records. */

import { isLetterWithRecordOf, letterTopicsAmong } from '@robustmq/broker-common/internal/queue';
import { isStorageError, RobustError } from '@robustmq/core';
import { errorMessage, settlesWithin } from '@robustmq/core/internal/runtime';
import type { Copies, CopySearch } from '@robustmq/core/internal/snapshot';
import { servicesOf } from '@robustmq/core/internal/storage';
import { allow } from '../../admin/allow.ts';
import type { AdminContext } from '../../admin/context.ts';
import { parseSwitch } from '../../admin/query.ts';
import { eraseLetters } from '../dead-letters/deletion.ts';
import { NodeSnapshots } from '../snapshots/node-snapshots.ts';
import type { TopicExtension } from '../topics/topic-extension.ts';

const SEARCH_TIMEOUT_MS = 60_000;
const MAX_NAMES = 100;
const HINT = 'Delete those, or wait until scheduled snapshots expire, and repeat this command';

/** It also covers earlier topics with the same name. Like a restore it needs an admin, since it damages the backup. */
export function erasing(context: AdminContext): TopicExtension {
  const { storage } = context;
  return {
    deleteQuery: {
      erase:
        'true: also erase what stores keep for snapshots, and fail if a snapshot, table or other topic still has its records',
    },
    async delete(name, request, next) {
      if (!parseSwitch('erase', request.query.erase)) return await next();
      allow(request, 'alter');
      const { id } = storage().topic(name) ?? {};
      const erase = async () => await servicesOf(storage()).keptTopics.erase(name, id);
      if (id === undefined && (await erase())) return await refuseCopies(context, name);
      const response = await next({ erase: true }).catch(async (error: unknown) => {
        if (!isStorageError(error, 'TOPIC_UNKNOWN')) throw error;
        await refuseCopies(context, name);
        throw new RobustError(error.code, `${error.message}, and no snapshot or table has records with that name`);
      });
      await erase();
      await refuseCopies(context, name);
      return response;
    },
  };
}

/** @throws ERASURE_INCOMPLETE */
async function refuseCopies(context: AdminContext, name: string): Promise<undefined> {
  const [found, letters] = await Promise.all([
    inTime(context, (signal) => findCopies(context, name, signal)),
    inTime(context, (signal) => eraseLetters(context, name, signal)),
  ]);
  const copies = typeof found === 'string' ? undefined : found;
  const known = [
    ...listed('snapshot', copies?.snapshots),
    ...context.topicExtensions.flatMap(({ remains }) => remains?.(name) ?? []),
    ...listed('restored topic', copies?.topics),
    ...listed('dead-letter topic', typeof letters === 'string' ? [] : letters),
  ];
  const problems = [
    ...(known.length > 0 ? [`are still in ${known.join('; ')}`] : []),
    ...listed('unreadable snapshot', copies?.unreadableSnapshots).map((list) => `may be in ${list}`),
    ...listed('dead-letter topic', copies?.keptTopics).map((list) => `may be in what stores keep of ${list}`),
    ...(copies === undefined ? [`may be in snapshots, which could not be searched: ${found}`] : []),
    ...(typeof letters === 'string' ? [`may be in dead-letter topics, which could not be searched: ${letters}`] : []),
  ];
  if (problems.length === 0) return undefined;
  const message = `topic ${name} is deleted, but its records ${problems.join(', and ')}`;
  throw new RobustError('ERASURE_INCOMPLETE', message, {
    hint: copies && typeof letters !== 'string' ? HINT : 'Repeat this command later',
  });
}

/** @returns the result, or why there is none */
async function inTime<T>({ clock }: AdminContext, search: (signal: AbortSignal) => Promise<T>): Promise<T | string> {
  const ended = new AbortController();
  try {
    const found = search(ended.signal);
    return (await settlesWithin(clock, SEARCH_TIMEOUT_MS, found)) ? await found : 'their store did not answer in time';
  } catch (error) {
    return errorMessage(error);
  } finally {
    ended.abort();
  }
}

async function findCopies(context: AdminContext, name: string, signal: AbortSignal): Promise<Copies> {
  const { copiesOf } = await import('@robustmq/core/internal/snapshot');
  const [{ clock }, storage, snapshots] = [context, context.storage(), context.services.get(NodeSnapshots)];
  const search: CopySearch = {
    meta: storage.environment.meta,
    cluster: snapshots.cluster,
    clock,
    signal,
    topics: () => storage.topics(),
    mayHaveCopies: (all) =>
      letterTopicsAmong(all.map((saved) => ({ ...saved, annotations: saved.overrides.annotations }))),
    isCopy: (record) => isLetterWithRecordOf(name, record),
  };
  return await (snapshots.hasLocation
    ? snapshots.withStore(signal, (store) => copiesOf(name, store, search))
    : copiesOf(name, undefined, search));
}

function listed(kind: string, names: readonly string[] = []): string[] {
  const more = names.length > MAX_NAMES ? ` and ${names.length - MAX_NAMES} more` : '';
  return names.length === 0
    ? []
    : [`the ${kind}${names.length > 1 ? 's' : ''} ${names.slice(0, MAX_NAMES).join(', ')}${more}`];
}
