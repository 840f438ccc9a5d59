/** A session and its links (2.5 to 2.7). Channels and handles use the client's numbers in both directions. */

import { RobustError } from '@robustmq/core';
import type { ChannelDetails } from '../model/connection-details.ts';
import { ConditionError } from './condition.ts';
import { ConsumingLink } from './consuming-link.ts';
import type { LinkFlow } from './link.ts';
import { errorOf, type Link, type Transport } from './link.ts';
import { OutgoingTransfers } from './outgoing.ts';
import { PublishingLink } from './publishing-link.ts';
import { CODE, composite, type Fields, optional, type TypedValue, types } from './values.ts';

/**
 * The session window is effectively unlimited, because link credit and the socket already limit a sender. Each flow
 * frame renews it.
 */
const WINDOW = 0x7fff_ffff;

export class Session {
  readonly outgoing: OutgoingTransfers;
  readonly #transport: Transport;
  readonly #channel: number;
  /**
   * `detached`: the broker has detached the link and the client has not answered yet. Frames for it are dropped until
   * then.
   */
  readonly #links = new Map<number, Link | 'detached'>();
  readonly #closing = new Set<Promise<void>>();
  #nextIncomingId: number;
  /**
   * The range of deliveries whose disposition is not written yet. Consecutive deliveries with the same outcome share
   * one disposition.
   */
  #confirmed: { first: number; last: number; state: TypedValue; settles: boolean } | undefined;
  #hasEnded = false;

  constructor(transport: Transport, channel: number, begin: Fields) {
    this.#transport = transport;
    this.#channel = channel;
    this.#nextIncomingId = begin.requiredUint(1);
    this.outgoing = new OutgoingTransfers(transport, channel, begin.requiredUint(2));
    const numbers = [0, WINDOW, WINDOW, transport.maxLinks - 1].map(types.wrap_uint);
    this.#write(composite(CODE.begin, types.wrap_ushort(channel), ...numbers));
  }

  /** @returns a promise if reading must pause until it resolves. @throws errors that close the connection */
  receive(frame: Fields, payload: Buffer): Promise<void> | undefined {
    switch (frame.code) {
      case CODE.transfer: {
        this.#nextIncomingId = (this.#nextIncomingId + 1) >>> 0;
        const link = this.#link(frame.requiredUint(0));
        if (link instanceof PublishingLink) return link.transfer(frame, payload);
        if (link === 'detached') return undefined;
        throw new ConditionError('amqp:illegal-state', 'a transfer came on a link on which the client receives');
      }
      case CODE.disposition:
        // a sender's disposition carries no new information
        if (frame.flag(0)) this.#disposition(frame);
        return undefined;
      case CODE.flow:
        this.#flow(frame);
        return undefined;
      case CODE.attach:
        return this.#attach(frame);
      case CODE.detach:
        return this.#detach(frame);
      default:
        throw new ConditionError('amqp:illegal-state', 'this frame does not belong in a session');
    }
  }

  /** Called when the session can send again. */
  pump(): void {
    for (const link of this.#links.values()) if (link instanceof ConsumingLink) link.pump();
  }

  inspect(): ChannelDetails {
    const links = [...this.#links.values()].filter((link) => link instanceof ConsumingLink);
    return { number: this.#channel, consumers: links.flatMap((link) => link.inspect() ?? []) };
  }

  checkRights(): void {
    for (const link of this.#links.values()) if (link instanceof ConsumingLink) link.checkRights();
  }

  confirm(id: number, state: TypedValue, settles: boolean): void {
    const run = this.#confirmed;
    if (run?.state === state && run.settles === settles && id === run.last + 1) {
      run.last = id;
      return;
    }
    if (run === undefined) queueMicrotask(() => this.#writeConfirmed());
    else this.#writeConfirmed();
    this.#confirmed = { first: id, last: id, state, settles };
  }

  writeFlow(link?: LinkFlow): void {
    const session = [this.#nextIncomingId, WINDOW, this.outgoing.nextTransferId, WINDOW];
    const numbers = link === undefined ? session : [...session, link.handle, link.deliveryCount, link.credit];
    this.#write(
      composite(CODE.flow, ...numbers.map(types.wrap_uint), undefined, optional(link?.drain, types.wrap_boolean)),
    );
  }

  /** Detaches a link with an error, unless it is already detached. */
  fail(handle: number, link: Link, error: unknown): void {
    if (this.#links.get(handle) !== link) return;
    this.#links.set(handle, 'detached');
    this.#writeDetach(handle, link, error);
    this.pump();
  }

  /** Closes all links, which requeues their unsettled deliveries. */
  async close(): Promise<void> {
    this.#writeConfirmed();
    this.#hasEnded = true;
    this.outgoing.end();
    const links = [...this.#links.values()];
    this.#transport.links -= links.length;
    this.#links.clear();
    for (const link of links) if (link !== 'detached') void this.#close(link);
    await Promise.all(this.#closing);
  }

  #disposition(disposition: Fields): void {
    const couldSend = this.outgoing.canSend();
    this.outgoing.disposition(disposition);
    if (!couldSend && this.outgoing.canSend()) this.pump();
  }

  #flow(flow: Fields): void {
    const couldSend = this.outgoing.canSend();
    const handle = flow.uint(4);
    const link = handle === undefined ? undefined : this.#link(handle);
    // apply this before the window opens, since the flow may reduce credit
    if (link !== 'detached') link?.flow(flow);
    this.outgoing.flow(flow);
    if (link === undefined && flow.flag(9)) this.writeFlow();
    if (!couldSend && this.outgoing.canSend()) this.pump();
  }

  async #attach(attach: Fields): Promise<void> {
    const { links, maxLinks } = this.#transport;
    const handle = attach.requiredUint(1);
    if (this.#links.has(handle)) throw new ConditionError('amqp:session:handle-in-use', `handle ${handle} is in use`);
    if (links >= maxLinks)
      throw new ConditionError('amqp:resource-limit-exceeded', `a connection may have at most ${maxLinks} links`);
    const link = new (attach.flag(2) ? ConsumingLink : PublishingLink)(this, this.#transport, attach);
    this.#transport.links++;
    this.#links.set(handle, 'detached');
    try {
      await link.open();
    } catch (error) {
      this.#write(link.answer(true));
      return this.#writeDetach(handle, link, error);
    }
    if (this.#hasEnded) return this.#close(link);
    this.#links.set(handle, link);
    this.#write(link.answer(false));
    link.start();
  }

  async #detach(detach: Fields): Promise<void> {
    const handle = detach.requiredUint(0);
    const closed = types.wrap_boolean(detach.flag(1));
    const link = this.#link(handle);
    this.#links.delete(handle);
    this.#transport.links--;
    if (link === 'detached') return;
    const couldSend = this.outgoing.canSend();
    await this.#close(link);
    const unsubscribes = detach.flag(1) && link instanceof ConsumingLink;
    const error = unsubscribes ? await link.unsubscribe().then(() => undefined, errorOf) : undefined;
    this.#writeConfirmed();
    this.#write(composite(CODE.detach, types.wrap_uint(handle), closed, error));
    if (!couldSend) this.pump();
  }

  #writeDetach(handle: number, link: Link, error: unknown): void {
    const { log } = this.#transport;
    if (error instanceof RobustError) log.info({ why: error.message }, 'a link was ended');
    else log.error({ err: error }, 'a link failed');
    void this.#close(link);
    this.#writeConfirmed();
    this.#write(composite(CODE.detach, types.wrap_uint(handle), types.wrap_boolean(true), errorOf(error)));
  }

  #close(link: Link): Promise<void> {
    const closing: Promise<void> = link
      .close()
      .catch((error) => this.#transport.log.warn({ err: error }, 'could not clean up after a link'))
      .finally(() => this.#closing.delete(closing));
    this.#closing.add(closing);
    return closing;
  }

  #link(handle: number): Link | 'detached' {
    const link = this.#links.get(handle);
    if (link === undefined) throw new ConditionError('amqp:session:unattached-handle', `no link has handle ${handle}`);
    return link;
  }

  #writeConfirmed(): void {
    if (this.#confirmed === undefined) return;
    const { first, last, state, settles } = this.#confirmed;
    this.#confirmed = undefined;
    const range = [types.wrap_uint(first), types.wrap_uint(last)];
    this.#write(composite(CODE.disposition, types.wrap_boolean(true), ...range, types.wrap_boolean(settles), state));
  }

  #write(performative: TypedValue): void {
    if (!this.#hasEnded) this.#transport.write(this.#channel, performative);
  }
}
