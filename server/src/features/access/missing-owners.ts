import { DelayedMessages } from '@robustmq/broker-common/internal/delayed';
import { hasDeadLetterAuthor } from '@robustmq/broker-common/internal/queue';
import { ANONYMOUS } from '@robustmq/broker-common/internal/topics';
import type { Config } from '@robustmq/core/internal/config';
import type { AdminContext } from '../../admin/context.ts';
import type { NodeParts } from '../../node/node-parts.ts';
import { warnOfNames } from './name-warning.ts';

const MAX_EXAMINED = 1000;

type Search = (context: AdminContext, config: Config) => Promise<readonly string[]>;

const SEARCHES: Readonly<Record<string, Search>> = {
  'MQTT sessions': async ({ brokers }) => {
    const broker = brokers.find(({ clients }) => clients?.sessions !== undefined);
    const sessions = (await broker?.clients?.sessions?.({ most: MAX_EXAMINED, search: '', isOwnerless: true })) ?? [];
    return sessions.flatMap(({ clientId, user, isBridge }) => (user === undefined && !isBridge ? clientId : []));
  },
  'dead-letter settings of topics': async (context, { policy }) => {
    const configured = [policy.defaults, ...policy.rules.map(({ overrides }) => overrides)];
    const targets = new Set(configured.map(({ deadLetterTopic }) => deadLetterTopic));
    return [...context.storage().topics()]
      .filter(({ settings: { deadLetterTopic: target } }) => target && !targets.has(target))
      .flatMap((topic) => (hasDeadLetterAuthor(topic) ? [] : topic.name));
  },
  'dead-letter routes of AMQP queues': async ({ access }) => access.store.amqp.ownerlessRoutes?.() ?? [],
  'cron messages': async ({ services }) => {
    const { messages } = await services.get(DelayedMessages).list({ limit: MAX_EXAMINED, onlyRepeating: true });
    return messages.flatMap(({ topic, id, user = ANONYMOUS.name }) =>
      user === ANONYMOUS.name ? `${topic} ${id}` : [],
    );
  },
};

/** Once logins are required, warns of what has no owner, such as the sessions of anonymous clients. */
export function warnOfMissingOwners(context: AdminContext, parts: NodeParts): void {
  const { access } = context;
  let isSearching = false;
  const begin = (): void => {
    if (isSearching || access.anonymous !== 'refused') return;
    isSearching = true;
    for (const [what, search] of Object.entries(SEARCHES))
      warnOfNames(parts, {
        code: 'OWNER_MISSING',
        text: `${what} that belong to no user`,
        search: async () => (access.anonymous === 'refused' ? await search(context, parts.config) : []),
        // only a shard from another node can bring more
        isRare: true,
      });
  };
  // the first user, or a reload, can turn logins on
  access.onChange(() => parts.readiness.phase === 'running' && begin());
  parts.featureSteps.push({ prepare: begin });
}
