import { hash } from 'node:crypto';
import { ANONYMOUS } from '@robustmq/broker-common/internal/topics';
import { type LRUCache, lruCache } from '@robustmq/core/internal/runtime';
import type { Caller, OutgoingMessage } from '../model/port.ts';
import { Request } from './codes.ts';
import type { Fields } from './frame.ts';
import { addressOf } from './names.ts';
import type { RegisteredClient } from './registrations.ts';

/** The maximum number of requests per connection that await a reply. Above it, the oldest is dropped. */
const MAX_OPEN_REQUESTS = 10_000;
const MAX_ID_LENGTH = 255;
const USER_SUFFIX = /#user-[0-9a-f]{32}$/;

export interface ReplyAddress {
  readonly clientId: string;
  readonly correlationId: string;
}

export interface Reply extends ReplyAddress {
  readonly fields: Fields;
  readonly body: Uint8Array;
}

/** `late`: the requester is connected, but no longer waits for this reply. */
export type ReplyOutcome = 'delivered' | 'late' | 'refused';

interface Requester {
  readonly client: RegisteredClient;
  readonly clientId: string;
  /** By correlation id. */
  readonly open: LRUCache<string, { readonly caller: Caller; readonly topic: string; readonly sequence: number }>;
}

/** A request and its reply carry the same two properties. */
export function replyAddressOf({ properties }: OutgoingMessage): ReplyAddress | undefined {
  const clientId = properties.get('REPLY_TO_CLIENT');
  const correlationId = properties.get('CORRELATION_ID');
  if (!clientId || !correlationId) return undefined;
  const length = Math.max(clientId.replace(USER_SUFFIX, '').length, correlationId.length);
  return length > MAX_ID_LENGTH ? undefined : { clientId, correlationId };
}

/** Adds the user to a request's reply address. Repliers copy the address, so no other user can claim their reply. */
export function withRequester(request: OutgoingMessage, caller: Caller): OutgoingMessage {
  const address = `${request.properties.get('REPLY_TO_CLIENT')}${suffixOf(caller)}`;
  return { ...request, properties: new Map(request.properties).set('REPLY_TO_CLIENT', address) };
}

/**
 * This node's connections that have sent request-reply messages. Anyone can claim a client id, so a reply goes only to
 * a connection that sent the matching request, as the user that the reply's address names.
 */
export class Requesters {
  readonly #byClient = new Map<RegisteredClient, Requester>();
  readonly #byId = new Map<string, Set<Requester>>();
  #sequence = 0;

  /** @returns whether the client now waits for a reply */
  add(client: RegisteredClient, caller: Caller, topic: string, { clientId, correlationId }: ReplyAddress): boolean {
    // a client that forwards another's request does not wait for the reply
    if ((client.registrations.info?.clientId ?? clientId) !== clientId || USER_SUFFIX.test(clientId)) return false;
    let requester = this.#byClient.get(client);
    if (requester?.clientId !== clientId) {
      this.delete(client);
      requester = { client, clientId, open: lruCache(MAX_OPEN_REQUESTS) };
      this.#byClient.set(client, requester);
      this.#byId.set(clientId, (this.#byId.get(clientId) ?? new Set<Requester>()).add(requester));
    }
    requester.open.set(correlationId, { caller, topic, sequence: this.#sequence++ });
    return true;
  }

  delete(client: RegisteredClient): void {
    const requester = this.#byClient.get(client);
    if (requester === undefined) return;
    this.#byClient.delete(client);
    const sameId = this.#byId.get(requester.clientId);
    sameId?.delete(requester);
    if (sameId?.size === 0) this.#byId.delete(requester.clientId);
  }

  /** @returns an outcome for each connection with the reply's client id */
  deliver({ clientId, correlationId, fields, body }: Reply): ReplyOutcome[] {
    const requesters = [...(this.#byId.get(clientId.replace(USER_SUFFIX, '')) ?? [])];
    const [first] = requesters
      .flatMap(({ open }) => open.get(correlationId) ?? [])
      .sort((a, b) => a.sequence - b.sequence);
    // if the address names no user, the first to claim it is the requester
    const user = USER_SUFFIX.exec(clientId)?.[0] ?? (first && suffixOf(first.caller));
    return requesters.map(({ client, open }) => {
      const request = open.get(correlationId);
      if (request === undefined) return 'late';
      if (suffixOf(request.caller) !== user) return 'refused';
      if (client.isBehind || !client.model.maySend(request.caller, request.topic)) return 'refused';
      open.delete(correlationId);
      const storeHost = addressOf(client.peer.endpoint);
      client.sendOneWay(Request.PUSH_REPLY_MESSAGE_TO_CLIENT, { ...fields, storeHost }, body);
      return 'delivered';
    });
  }
}

function suffixOf({ principal: { name } }: Caller): string {
  return name === ANONYMOUS.name ? '' : `#user-${hash('sha256', name).slice(0, 32)}`;
}
