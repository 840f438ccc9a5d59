/**
 * Authentication and authorization. RocketMQ signs requests with a secret that the server must know, but user passwords
 * are not stored. So a user either has a secret key in the settings, or sends the password, as with SASL PLAIN, in a
 * field that every client transmits unchanged.
 */

import { createHash } from 'node:crypto';
import { Access, identify, SecretKeys } from '@robustmq/broker-common/internal/access';
import { loginFrom, type Peer } from '@robustmq/broker-common/internal/net';
import type { BrokerContext, Login, Operation, QuotaMeter, QuotaUse, Resource } from '@robustmq/core';
import { lruCache, sleep } from '@robustmq/core/internal/runtime';
import { RocketError } from '../errors.ts';
import type { RocketSettings } from '../settings.ts';
import { checkGroup, groupOfRetryTopic, topicNameOf, toTopicName } from './names.ts';
import type { Caller, Credentials, StoredMessage } from './port.ts';

const PROTOCOL = 'rocketmq';
/**
 * How long a login is cached. Credentials come with every request, but hooks and the audit log see them only this
 * often.
 */
const LOGIN_CACHE_MS = 60_000;
const LOGIN_REFUSED =
  'the login is refused: the access key must be a user that signs with its secret key of brokers.rocketmq.secretKeys, or USER:PASSWORD';
const MAX_CACHED_LOGINS = 20_000;
const MAX_CLIENT_ID_LENGTH = 255;
/**
 * The longest delay of one response, because clients time out after 3 s and would resend. The remaining throttle time
 * carries over to the next request.
 */
const MAX_THROTTLE_MS = 2000;

export class Callers {
  readonly #ctx: BrokerContext;
  readonly #logins = lruCache<string, { readonly until: number; readonly caller: Promise<Caller | undefined> }>(
    MAX_CACHED_LOGINS,
  );
  readonly #meters = new WeakMap<Caller, QuotaMeter>();
  readonly #secretKeys: SecretKeys | undefined;

  constructor(ctx: BrokerContext<RocketSettings>) {
    const { accessControl, config } = ctx;
    this.#ctx = ctx;
    if (accessControl instanceof Access)
      this.#secretKeys = new SecretKeys(accessControl.store, config.secretKeys ?? {}, ctx);
    ctx.authenticator.onChange(() => this.#logins.clear());
  }

  async login({ accessKey = '', securityToken = '', isSigned }: Credentials, peer: Peer, id = ''): Promise<Caller> {
    const { clock, authenticator } = this.#ctx;
    const clientId = id.slice(0, MAX_CLIENT_ID_LENGTH);
    const credentialsHash = accessKey + securityToken && digest(JSON.stringify([accessKey, securityToken]));
    const key = JSON.stringify([credentialsHash, isSigned, peer.host, peer.certificate, clientId]);
    let known = this.#logins.get(key);
    if (known === undefined || known.until <= clock.monotonic()) {
      const named = isSigned === undefined ? passwordIn(accessKey, securityToken) : { user: accessKey };
      const caller = this.#identify({ ...loginOf(peer, clientId), ...named }, isSigned);
      known = { until: clock.monotonic() + LOGIN_CACHE_MS, caller };
      this.#logins.set(key, known);
    }
    let caller: Caller | undefined;
    try {
      caller = await known.caller;
    } finally {
      if (caller !== undefined && !authenticator.isValid(caller.principal)) caller = undefined;
      if (caller === undefined) this.#logins.delete(key);
    }
    if (caller !== undefined) return caller;
    throw new RocketError('UNAUTHENTICATED', LOGIN_REFUSED);
  }

  /** `topic` is the RocketMQ name. @throws FORBIDDEN, TOPIC_INVALID */
  requireTopic(caller: Caller, operation: Operation, topic: string): void {
    this.#require(caller, ...permissionFor(operation, topic));
  }

  /** @throws FORBIDDEN, GROUP_INVALID */
  requireGroup(caller: Caller, operation: Operation, group: string, affectsOthers = true): void {
    checkGroup(group);
    this.#require(caller, operation, { type: 'group', name: group, affectsOthers });
  }

  mayAccessTopic(caller: Caller, operation: Operation, topic: string): boolean {
    return this.may(caller, ...permissionFor(operation, topic));
  }

  /**
   * For a message of a topic that the caller may read. A retry also needs `read` on its original topic, or on the retry
   * topic itself.
   */
  maySee(caller: Caller, { topic, originalTopic }: StoredMessage): boolean {
    if (originalTopic === undefined || groupOfRetryTopic(topic) === undefined) return true;
    const names = [toTopicName(originalTopic), toTopicName(topic)];
    return names.some((name) => name === undefined || this.may(caller, 'read', { type: 'topic', name }));
  }

  /** @throws FORBIDDEN unless {@link maySee} allows the message */
  requireVisible(caller: Caller, message: StoredMessage): void {
    if (!this.maySee(caller, message)) this.requireTopic(caller, 'read', topicNameOf(message.topic));
  }

  /** @throws TOPIC_INVALID */
  maySend(caller: Caller, topic: string): boolean {
    return this.#ctx.authenticator.isValid(caller.principal) && this.mayAccessTopic(caller, 'write', topic);
  }

  /** Checks a permission without auditing a denial, for listings. */
  may({ principal }: Caller, operation: Operation, resource: Resource): boolean {
    return this.#ctx.authorizer.wouldAllow(principal, operation, resource);
  }

  /** Writes the audit line of a change that has been made, and waits until it is durable. */
  async changed({ principal }: Caller, operation: Operation, resource: Resource, about: string): Promise<void> {
    this.#ctx.authorizer.changed(principal, operation, resource, about);
    await this.#ctx.authorizer.auditSynced();
  }

  /** Charges usage to the caller's quota and delays the response if the quota is exceeded. */
  throttle(caller: Caller, use: QuotaUse): Promise<void> | undefined {
    const ms = this.#meters.get(caller)?.take(use) ?? 0;
    return ms > 0 ? sleep(this.#ctx, Math.min(ms, MAX_THROTTLE_MS)) : undefined;
  }

  /**
   * Rejects a request from a client far above its quota. Delays alone would not slow a client that sends many requests
   * concurrently.
   * @throws BUSY
   */
  requireQuota(caller: Caller, use: keyof QuotaUse & `bytes${string}`): void {
    const nothing = use === 'bytesIn' ? { bytesIn: 0, messagesIn: 0 } : { bytesOut: 0, messagesOut: 0 };
    if ((this.#meters.get(caller)?.take(nothing) ?? 0) > MAX_THROTTLE_MS)
      throw new RocketError('BUSY', `${caller.principal.name} is above its quota: slow down`);
  }

  #require({ principal }: Caller, operation: Operation, resource: Resource & { readonly name: string }): void {
    // also runs after a long poll, during which the password may have changed
    if (!this.#ctx.authenticator.isValid(principal)) throw new RocketError('UNAUTHENTICATED', LOGIN_REFUSED);
    if (this.#ctx.authorizer.authorize(principal, operation, resource)) return;
    throw new RocketError('FORBIDDEN', `${principal.name} may not ${operation} the ${resource.type} ${resource.name}`);
  }

  async #identify(login: Login, isSigned: boolean | undefined): Promise<Caller | undefined> {
    const isReplaced = isSigned === true && (await this.#secretKeys?.isReplaced(login.user ?? ''));
    if (isReplaced)
      this.#ctx.logger.warn(
        { user: login.user },
        'refused a secret key that is a replaced password: change it in brokers.rocketmq.secretKeys',
      );
    const principal = await (isSigned === undefined
      ? identify(this.#ctx, login)
      : this.#ctx.authenticator.proved(login, isSigned && !isReplaced));
    if (principal === undefined) return undefined;
    const caller = { principal };
    const meter = this.#ctx.authenticator.meter(principal, { clientId: login.clientId ?? '', protocol: PROTOCOL });
    this.#meters.set(caller, meter);
    return caller;
  }
}

function loginOf(peer: Peer, clientId: string): Login {
  return { ...loginFrom(PROTOCOL, peer), ...(clientId !== '' && { clientId }) };
}

function passwordIn(accessKey: string, token: string): Pick<Login, 'user' | 'password'> {
  const colon = token === '' ? accessKey.indexOf(':') : -1;
  const [user, password] = colon < 0 ? [accessKey, token] : [accessKey.slice(0, colon), accessKey.slice(colon + 1)];
  return user + password === '' ? {} : { user, password };
}

/** Clients read their group's retry topic implicitly, so the group's permission opens it. See also `maySee`. */
function permissionFor(operation: Operation, topic: string): [Operation, Resource & { readonly name: string }] {
  const name = topicNameOf(topic);
  const group = groupOfRetryTopic(topic);
  const isOfGroup = operation === 'read' || operation === 'describe' || operation === 'create';
  return group !== undefined && isOfGroup
    ? ['read', { type: 'group', name: group }]
    : [operation, { type: 'topic', name }];
}

function digest(text: string): string {
  return createHash('sha256').update(text).digest('base64');
}
