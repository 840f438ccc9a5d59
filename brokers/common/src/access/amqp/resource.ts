/**
 * What the AMQP broker adds to the resources that it authorizes. Other protocols add nothing, so RabbitMQ's permissions
 * and tags never apply to them, except as decide-mqtt.ts says.
 */
import type { Resource } from '@robustmq/core';
import type { StoredPrincipal } from '../stored-principal.ts';

/** A queue or an exchange. Access rules match `name`, and permissions match `amqp.name`. */
export interface AmqpResource extends Extract<Resource, { readonly type: 'topic' }> {
  readonly amqp: AmqpTarget;
  /** Whether the topic was not created for a queue, and so belongs to another protocol. Only rules apply to it. */
  readonly isForeign?: () => boolean;
}

export interface AmqpTarget {
  readonly vhost: string;
  /** For a message that is routed to a queue, this is the exchange that the message was published to. */
  readonly name: string;
  /** What access rules call `name`. */
  readonly topic: string;
  /** Replaces the right that the operation needs. `vhost` is any permission in the virtual host. */
  readonly needs?: 'configure' | 'vhost';
  /** For a topic exchange. `clientId` is set only for an MQTT client. */
  readonly routing?: { readonly key: string; readonly clientId?: string | undefined };
}

export type AmqpTag = 'management' | 'policymaker' | 'monitoring' | 'impersonator';

/** An operation on the cluster that a tag allows too. With `vhost`, the user also needs a permission there. */
export interface TaggedResource extends Extract<Resource, { readonly type: 'cluster' }> {
  readonly amqp: { readonly tag: AmqpTag; readonly vhost?: string | undefined };
}

/** The sender of a delayed message, or the user who declared a dead-letter route. */
export interface AmqpAuthor extends StoredPrincipal {
  /** The exchange whose permission lets a message into its queue, or to its MQTT name. */
  readonly amqp?: AmqpTarget;
  /** Lets the author's messages outlive the author. */
  readonly grant?: Grant;
  /** What access rules call the message's queue, if it has a separate topic. */
  readonly queue?: string;
}

/** What an author was allowed at the time. */
export interface Grant {
  /** The generation of the author's name. Absent if it is unknown. */
  readonly generation?: number;
  /** A RabbitMQ permission allowed the exchange. As there, it is not checked again. */
  readonly byPermission?: boolean;
  /** The names in the author's rules for writing. Absent if no rule was needed. */
  readonly topics?: readonly string[];
}

export function isAmqpResource(resource: Resource): resource is AmqpResource | TaggedResource {
  return 'amqp' in resource;
}
