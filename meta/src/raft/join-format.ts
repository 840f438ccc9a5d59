import type { Meta } from '@robustmq/core';
import { announcedFormat, FIRST_FORMAT, readFormat } from '@robustmq/core/internal/cluster';
import type { JoinAnswer, JoinRequest } from './join.ts';
import { readMembers } from './member-rows.ts';

/** Refuses a new node that does not know the cluster's format. A member that announces a new address is not checked. */
export async function formatRefusal(meta: Meta, request: JoinRequest): Promise<JoinAnswer | undefined> {
  const [known, format] = [announcedFormat(request), await readFormat(meta)];
  if (known >= format) return undefined;
  if ((await readMembers(meta)).values().some(({ disk }) => disk === request.disk)) return undefined;
  const refusal =
    format === FIRST_FORMAT
      ? {
          message: 'the release of this node is too old to run in this cluster',
          hint: 'Stop all nodes, and start them on the new release',
        }
      : {
          message: `the cluster has format ${format}, which the release of this node does not support`,
          hint: 'Start this node on the release that the members run',
        };
  return { refused: { code: 'JOIN_REFUSED', ...refusal, retryable: false } };
}
