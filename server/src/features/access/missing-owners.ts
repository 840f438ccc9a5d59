import { ANONYMOUS, DelayedMessages } from '@robustmq/broker-common';
import { AmqpPermissions, hasDeadLetterAuthor } from '@robustmq/broker-common/internal';
import type { Config } from '@robustmq/core/config';
import { Loop } from '@robustmq/core/internal';
import type { AdminContext } from '../../admin/context.ts';
import type { NodeParts } from '../../node/node-parts.ts';
import type { Problem } from '../../node/readiness.ts';

const INTERVAL_MS = 2000;
/** Anonymous clients are refused, so only a shard from another node can bring more. */
const QUIET_INTERVAL_MS = 5 * 60_000;
const MAX_LISTED = 10;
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
  'dead-letter routes of AMQP queues': async ({ access }) => AmqpPermissions.of(access)?.ownerlessRoutes?.() ?? [],
  'cron messages': async ({ services }) => {
    const { messages } = await services.get(DelayedMessages).list({ limit: MAX_EXAMINED, onlyRepeating: true });
    return messages.flatMap(({ topic, id, user = ANONYMOUS.name }) =>
      user === ANONYMOUS.name ? `${topic} ${id}` : [],
    );
  },
};

/** Once logins are required, warns of what anonymous clients and the first releases have left without an owner. */
export function warnOfMissingOwners(context: AdminContext, parts: NodeParts): void {
  const { machineClock: clock, logger, readiness, shutdown } = parts;
  if (parts.config.access.anonymous !== 'refused') return;
  for (const [what, search] of Object.entries(SEARCHES)) {
    let names: readonly string[] = [];
    let dueAt = 0;
    const round = async (): Promise<void> => {
      const startedAt = clock.monotonic();
      if (readiness.phase !== 'running' || startedAt < dueAt) return;
      // while shards load or move, the last result stays
      const found = await search(context, parts.config).catch(() => undefined);
      names = found ?? names;
      // a large search takes at most a twentieth of the time
      const pauseMs = Math.min(QUIET_INTERVAL_MS, 20 * (clock.monotonic() - startedAt));
      if (found !== undefined) dueAt = startedAt + (names.length === 0 ? QUIET_INTERVAL_MS : pauseMs);
    };
    const loop = new Loop({ name: `owners of ${what}`, intervalMs: INTERVAL_MS, clock, logger, round });
    loop.start();
    shutdown.add(loop.name, async () => void loop.stop());
    readiness.warningSources.push(() => (names.length === 0 ? [] : [warningOf(what, names)]));
  }
}

function warningOf(what: string, names: readonly string[]): Problem {
  const listed = names.slice(0, MAX_LISTED).map((name) => JSON.stringify(name.slice(0, 255)));
  const detail = `${what} that belong to no user: ${listed.join(', ')}${names.length > MAX_LISTED ? ' and more' : ''}`;
  return { code: 'OWNER_MISSING', where: 'access', detail };
}
