import type { TopicRouter } from '@robustmq/broker-common/internal/mqtt';
import type { DeadlineSweep, TickBudget } from '@robustmq/broker-common/internal/net';
import type { Queues } from '@robustmq/broker-common/internal/queue';
import type { Clock, Logger, Login, Principal, QuotaMeter, StorageAdapter, Topic } from '@robustmq/core';
import type { MemoryShare } from '@robustmq/core/internal/runtime';
import type { ClientEvents } from './events/client-events.ts';
import type { ClusterGroups } from './fanout/cluster-groups.ts';
import type { GroupClaims } from './fanout/group-claims.ts';
import type { LiveFeed } from './fanout/live-feed.ts';
import type { SharedGroups } from './fanout/shared-groups.ts';
import type { NameRights } from './name-rights.ts';
import type { PublishLimit } from './publish-limit.ts';
import type { PublishPath } from './publishing.ts';
import type { Retained } from './retained.ts';
import type { SessionHost } from './session/session-host.ts';
import type { MqttSettings } from './settings.ts';
import type { SysTopics } from './sys-topics.ts';
import type { Traffic } from './traffic.ts';
import type { Wills } from './wills.ts';

/** The broker services that a connection uses. */
export interface MqttServices {
  readonly settings: MqttSettings;
  readonly clock: Clock;
  readonly memory: MemoryShare;
  readonly logger: Logger;
  readonly feed: LiveFeed;
  readonly publishing: PublishPath;
  readonly router: Pick<TopicRouter, 'canRoute'>;
  readonly wills: Wills;
  readonly shared: SharedGroups | ClusterGroups;
  /** Undefined without Meta. */
  readonly claims: GroupClaims | undefined;
  readonly queues: Queues;
  readonly retained: Pick<Retained, 'find' | 'at' | 'isUsed' | 'hasRoomFor'>;
  readonly sys: SysTopics;
  readonly events: ClientEvents;
  readonly sessions: SessionHost;
  readonly storage: StorageAdapter;
  readonly sweep: DeadlineSweep;
  /** Limits the closed connections cleaned up per event loop iteration. */
  readonly leaving: TickBudget;
  /** Limits the received bytes processed per event loop iteration. */
  readonly reading: PublishLimit;
  /**
   * The same for clients whose deliveries wait for their acknowledgements. In one queue with many publishers, such a
   * client would get one window of messages while every publisher sends one.
   */
  readonly readingAcks: TickBudget;
  readonly traffic: Traffic;
  /** Undefined if the login is refused. Synchronous if no authenticator has to be called. */
  identify(login: Login): Principal | undefined | Promise<Principal | undefined>;
  /** Whether a connected client's login is still valid. */
  isValid(principal: Principal): boolean;
  /** Whether a user of this name was deleted, and not created again. */
  isDeleted(user: string): boolean;
  /** Undefined for a bridge's own client, which has no quota. */
  meter(principal: Principal, clientId: string): QuotaMeter | undefined;
  /** `filters` are the client's subscriptions, if it reads. */
  authorize(
    principal: Principal,
    operation: 'read' | 'write',
    name: string,
    filters?: ReadonlyMap<string, unknown>,
  ): boolean;
  authorizeShared(principal: Principal, filter: string, filters?: ReadonlyMap<string, unknown>): boolean;
  /** Like `authorize`, but without an audit log entry. */
  mayRead(principal: Principal, name: string, filters?: ReadonlyMap<string, unknown>): boolean;
  /** What a user who relies on RabbitMQ permissions lacks. Undefined for other users, or if nothing. */
  amqpRefusal?(principal: Principal, operation: 'read' | 'write', name: string): string | undefined;
  /** Explains a refused publish that is probably the operator's oversight. */
  publishRefusal?(principal: Principal, name: string): string | undefined;
  mayReadEvents(principal: Principal): boolean;
  /** Set for a bridge. {@link mayRead} then decides for each message. */
  readonly checksEachName?: true;
  /** Bypasses AMQP. */
  readonly directPublishing: PublishPath;
  readonly rights: NameRights;
  /** Whether a user who may read the name may also read its messages in this topic. */
  mayReadFrom(principal: Principal, name: string, topic: Topic, filters?: ReadonlyMap<string, unknown>): boolean;
  newClientId(): string;
}
