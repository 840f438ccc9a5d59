/** Exposes a queue's settings as Kafka group configs. */

import {
  checkQueueChanges,
  DEFAULT_MAX_DELIVERIES,
  DEFAULT_QUEUE_SETTINGS,
  type QueueChanges,
  type QueueSettings,
} from '@robustmq/broker-common/internal/queue';
import { errorMessage } from '@robustmq/core/internal/runtime';
import { CONFIG_TYPES } from '../admin/config-value.ts';
import { type ConfigChange, type ShownConfig, SOURCES } from '../admin/topic-configs.ts';
import type { RequestContext } from '../api/api.ts';
import { reportChange } from '../api/changes.ts';
import { isFailure } from '../api/partition.ts';
import { failure, type KafkaFailure } from '../storage-errors.ts';
import { withQueue } from './queue-for.ts';

/** Kafka's DYNAMIC_GROUP_CONFIG. */
const SET_ON_GROUP = 8;

const CONFIGS: ReadonlyMap<string, keyof QueueSettings> = new Map([
  ['share.auto.offset.reset', 'from'],
  ['share.record.lock.duration.ms', 'visibilityMs'],
  ['share.delivery.count.limit', 'maxDeliveries'],
  ['robust.order', 'order'],
]);
const DEFAULTS = { ...DEFAULT_QUEUE_SETTINGS, maxDeliveries: DEFAULT_MAX_DELIVERIES };

export function groupConfigs(name: string, context: RequestContext): Promise<readonly ShownConfig[] | KafkaFailure> {
  return withQueue(context, 'describe-configs', name, async (queue) => {
    const own = (await context.services.queues.describe(queue))?.own ?? {};
    return [...CONFIGS].map(([config, setting]) => ({
      name: config,
      value: String(own[setting] ?? DEFAULTS[setting]),
      readOnly: false,
      isSensitive: false,
      configSource: own[setting] === undefined ? SOURCES.default : SET_ON_GROUP,
      configType: CONFIG_TYPES[typeof DEFAULTS[setting] === 'number' ? 'int' : 'string'],
      synonyms: [],
      documentation: `The setting ${setting} of the queue`,
    }));
  });
}

export function alterGroupConfigs(
  name: string,
  requested: readonly ConfigChange[] | KafkaFailure,
  validateOnly: boolean,
  context: RequestContext,
): Promise<KafkaFailure | undefined> {
  return withQueue(context, 'alter-configs', name, async (queue) => {
    const changes = isFailure(requested) ? requested : changesOf(requested);
    if (isFailure(changes)) return changes;
    if (validateOnly) return undefined;
    await context.services.queues.alter(queue, changes);
    reportChange(context, 'alter-configs', { type: 'group', name }, 'AlterConfigs', requested);
    return undefined;
  });
}

function changesOf(requested: readonly ConfigChange[]): QueueChanges | KafkaFailure {
  const changes: Record<string, string | number | null> = {};
  for (const { name, value } of requested) {
    const setting = CONFIGS.get(name);
    // share groups are always read_committed here
    if (name === 'share.isolation.level' && (value === null || value === 'read_committed')) continue;
    if (setting === undefined)
      return failure(
        'INVALID_CONFIG',
        `${name} cannot be set on a group here; these can: ${[...CONFIGS.keys()].join(', ')}`,
      );
    changes[setting] = value !== null && typeof DEFAULTS[setting] === 'number' ? Number(value) : value;
    try {
      checkQueueChanges(changes);
    } catch (error) {
      return failure('INVALID_CONFIG', `${name} can't be ${JSON.stringify(value)}: ${errorMessage(error)}`);
    }
  }
  return changes;
}
