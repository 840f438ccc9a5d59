/** Enforces the limits of virtual hosts and users, with RabbitMQ's error texts. */
import { Access, type UserRow } from '@robustmq/broker-common/internal/access';
import type { BrokerContext, BrokerWarning, Counter } from '@robustmq/core';
import { AmqpError } from '../errors.ts';
import type { Admission } from '../model/port.ts';
import type { KnownHost } from './catalog.ts';
import { isReplyQueue } from './reply-names.ts';
import type { Usage } from './usage.ts';

/** Limits by name. A negative value means no limit. */
export type LimitValues = Readonly<Record<string, number>>;

export const HOST_LIMITS: readonly string[] = ['max-connections', 'max-queues'];
export const USER_LIMITS: readonly string[] = ['max-connections', 'max-channels'];
/** How long the node's status shows a limit after its last refusal. */
const SHOWN_MS = 300_000;

/** A user's limits are stored in its row, so they are deleted with it. */
export function userLimitsIn(attributes: UserRow['attributes']): LimitValues {
  return (attributes?.amqpLimits ?? {}) as LimitValues; // written by management/limits.ts
}

export class Limits {
  readonly #ctx: BrokerContext;
  readonly #usage: Usage;
  readonly #refusals: Counter;
  /** The time of the last refusal by each kind of limit. */
  readonly #refusedAt = new Map<string, number>();
  /** The queues that this node is creating under a limit. */
  readonly #creating = new Set<{ readonly host: KnownHost; readonly name: string }>();

  constructor(ctx: BrokerContext, usage: Usage) {
    this.#ctx = ctx;
    this.#usage = usage;
    this.#refusals = ctx.metrics.counter(
      'robust_amqp_limit_refusals_total',
      'Connections, channels and queues refused by a limit of a virtual host or user',
    );
  }

  /** Counts a connection until its admission is released. @throws NOT_ALLOWED */
  async admit(host: KnownHost, user: string): Promise<Admission> {
    const [ofHost, ofUser] = [`vhost/${host.name}`, `user/${user}`];
    await this.#take(
      'max-connections of a virtual host',
      ofHost,
      host.limits.get('max-connections'),
      (limit) => `access to vhost '${host.name}' refused for user '${user}': connection limit (${limit}) is reached`,
    );
    await this.#take(
      'max-connections of a user',
      ofUser,
      this.#limitsOf(user)['max-connections'],
      (limit) => `connection refused for user '${user}': user connection limit (${limit}) is reached`,
    )?.catch((error: unknown) => {
      this.#usage.release(ofHost);
      throw error;
    });
    return this.#admission(user, [ofHost, ofUser]);
  }

  /** Calls `create` if the virtual host has the queue, or room for it. @throws PRECONDITION_FAILED */
  async addQueue<T>(host: KnownHost | undefined, name: string, create: () => Promise<T>): Promise<T> {
    const limit = host?.limits.get('max-queues') ?? -1;
    if (host === undefined || limit < 0 || host.queues.has(name) || isReplyQueue(name)) return create();
    if (host.queues.size + this.#creating.size >= limit && !this.#hasRoom(host, name, limit))
      throw this.#refuse(
        'max-queues of a virtual host',
        'PRECONDITION_FAILED',
        `cannot declare queue '${name}': queue limit in vhost '${host.name}' (${limit}) is reached`,
      );
    const queue = { host, name };
    this.#creating.add(queue);
    return create().finally(() => this.#creating.delete(queue));
  }

  /** Names no user or virtual host, because the reader may lack the permission to list them. */
  warnings(): BrokerWarning[] {
    const { clock, instance } = this.#ctx;
    const recent = [...this.#refusedAt].flatMap(([kind, at]) => (clock.monotonic() - at < SHOWN_MS ? kind : []));
    const detail = `limits that refused clients in the last five minutes: ${recent.join(', ')}`;
    return recent.length === 0 ? [] : [{ code: 'AMQP_LIMIT_REACHED', where: `brokers.${instance}`, detail }];
  }

  #admission(user: string, keys: string[]): Admission {
    const ofChannels = `channels/${user}`;
    let channels = 0;
    const opened = (): undefined => {
      // the connection may have ended while the other nodes were asked
      if (keys.length === 0) this.#usage.release(ofChannels);
      else channels++;
    };
    const closeChannel = (): void => {
      if (channels === 0) return;
      channels--;
      this.#usage.release(ofChannels);
    };
    return {
      openChannel: () =>
        this.#take(
          'max-channels of a user',
          ofChannels,
          this.#limitsOf(user)['max-channels'],
          (limit) =>
            `number of channels opened for user '${user}' has reached the maximum allowed user limit of (${limit})`,
        )?.then(opened) ?? opened(),
      closeChannel,
      release: () => {
        for (const key of keys.splice(0)) this.#usage.release(key);
        while (channels > 0) closeChannel();
      },
    };
  }

  #take(
    kind: string,
    key: string,
    limit: number | undefined,
    why: (limit?: number) => string,
  ): Promise<void> | undefined {
    return this.#usage.take({ key, limit, refusal: () => this.#refuse(kind, 'NOT_ALLOWED', why(limit)) });
  }

  #limitsOf(user: string): LimitValues {
    const { accessControl } = this.#ctx;
    return userLimitsIn(accessControl instanceof Access ? accessControl.attributesOf(user) : undefined);
  }

  /** Direct reply-to uses no queue in RabbitMQ, so its queues do not count. */
  #hasRoom(host: KnownHost, wanted: string, limit: number): boolean {
    // several clients may be declaring the same queue
    const creating = new Set([...this.#creating].flatMap((each) => (each.host === host ? each.name : [])));
    let count = creating.size;
    for (const name of host.queues.keys()) if (!isReplyQueue(name) && !creating.has(name)) count++;
    return creating.has(wanted) || count < limit;
  }

  #refuse(kind: string, reply: AmqpError['reply'], why: string): AmqpError {
    this.#refusals.value++;
    this.#refusedAt.set(kind, this.#ctx.clock.monotonic());
    return new AmqpError(reply, why);
  }
}
