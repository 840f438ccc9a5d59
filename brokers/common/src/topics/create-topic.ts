/** The one way in which clients, administrators and dead letters create a topic. The caller checks the permission. */
import {
  type Authorizer,
  isStorageError,
  type Principal,
  type StorageAdapter,
  type Topic,
  type TopicOverrides,
} from '@robustmq/core';
import { configurationOf } from './configured-topics.ts';
import { NO_MQTT_NAME } from './name-claims.ts';

/** Topics that were already reported. Clients that race to create a topic all get the same `Topic` object. */
const reported: WeakSet<Topic> = new WeakSet();

export interface TopicRequest {
  /**
   * - `create` fails if the topic exists.
   * - `ensure` returns the existing topic instead.
   * - `auto` is like `ensure`, but creates a topic only if `autoCreateTopics` is on.
   */
  readonly mode: 'create' | 'ensure' | 'auto';
  /** For `ensure`: somebody has asked for a new topic. Otherwise a deleted one that can be restored continues. */
  readonly isExplicit?: boolean;
  /** Set only for an explicit `topic create`. A topic that a client creates has no MQTT name. */
  readonly takesMqttName?: boolean;
  /** The settings that the creator has explicitly given. They rank above the configuration. */
  readonly overrides?: TopicOverrides;
  /** The protocol's usual shard count. It ranks below the configuration. */
  readonly defaultShards?: number | undefined;
  /** Only for the mode `create`. */
  readonly validateOnly?: boolean | undefined;
}

interface Services {
  readonly storage: StorageAdapter;
}

/** @throws as `createTopic`, or in the mode `auto` as `ensureTopic` */
export async function createTopicFor({ storage }: Services, name: string, request: TopicRequest): Promise<Topic> {
  const { mode, validateOnly = false } = request;
  const overrides = overridesOf(storage, name, request);
  if (mode === 'auto') return await storage.ensureTopic(name, overrides);
  try {
    return await storage.createTopic(name, {
      overrides,
      validateOnly,
      continues: mode === 'ensure' && !request.isExplicit,
    });
  } catch (error) {
    if (mode === 'create' || !isStorageError(error, 'TOPIC_EXISTS') || storage.topic(name) === undefined) throw error;
    return await storage.ensureTopic(name);
  }
}

/** Creates a topic because a client used it. @throws as `ensureTopic` */
export async function autoCreateTopic(
  services: Services & { readonly authorizer: Authorizer },
  creator: Principal,
  name: string,
): Promise<Topic> {
  const topic = await createTopicFor(services, name, { mode: 'auto' });
  return reportAutoCreated(services.authorizer, creator, topic);
}

/** Writes one audit line for a topic that was created because a client used it. */
export function reportAutoCreated(authorizer: Authorizer, principal: Principal, topic: Topic): Topic {
  if (reported.has(topic)) return topic;
  reported.add(topic);
  authorizer.changed(principal, 'create', { type: 'topic', name: topic.name }, 'created on first use');
  return topic;
}

function overridesOf(storage: StorageAdapter, name: string, request: TopicRequest): TopicOverrides {
  const { takesMqttName, overrides = {}, defaultShards } = request;
  const configured = configurationOf(storage, name, overrides.annotations);
  const shards = overrides.shards ?? configured.mappedShards ?? (configured.hasShards ? undefined : defaultShards);
  const claim = takesMqttName ? {} : NO_MQTT_NAME;
  return { ...overrides, ...(shards !== undefined && { shards }), annotations: { ...overrides.annotations, ...claim } };
}
