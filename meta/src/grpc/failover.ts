import type { SecureContextOptions } from 'node:tls';
import { isStorageError, RobustError, StorageError } from '@robustmq/core';
import { sleep } from '@robustmq/core/internal/runtime';
import { Channel, type ChannelOptions } from './channel.ts';
import type { CallName, Request, Response } from './schema.ts';

/** How long a call is retried. A node that is a member waits equally long for a leader. */
const TIMEOUT_MS = 10_000;
export const RETRY_MS = 50;

/** Sends calls to one member of Meta, and fails over to the next when it fails. */
export class Failover {
  /** `host:port` of the members. */
  addresses: readonly string[];
  /** Set if another cluster has refused this node, and no member has answered since. */
  foreignRefusal: RobustError | undefined;
  /** Addresses from the configuration. They are tried after `addresses`, which may all be out of date. */
  readonly #seeds: readonly string[];
  #options: ChannelOptions;
  #channel: Channel;
  /** Per address, the error that caused the failover. */
  readonly #errors = new Map<string, string>();
  #terminalError: RobustError | undefined;

  constructor(addresses: readonly string[], options: ChannelOptions, seeds: readonly string[] = []) {
    this.addresses = addresses;
    this.#seeds = seeds;
    this.#options = options;
    // spread the nodes over the members
    this.#channel = new Channel(addresses[options.node % addresses.length] ?? '', options);
  }

  /** The terminal error, after which all calls fail. */
  get ended(): RobustError | undefined {
    return this.#terminalError;
  }

  /** Applies to new connections. */
  useTls(tls: SecureContextOptions): void {
    if (this.#options.tls !== undefined) this.#options = { ...this.#options, tls };
  }

  /** Retries until a member responds. @throws META_UNAVAILABLE, or the member's error */
  async call<Name extends CallName>(name: Name, request: Request<Name>): Promise<Response<Name>> {
    const { clock } = this.#options;
    const until = clock.monotonic() + TIMEOUT_MS;
    while (clock.monotonic() < until) {
      const response = await this.attempt((channel) => channel.call(name, request, TIMEOUT_MS));
      if (response !== undefined) return response;
      await sleep({ clock }, RETRY_MS);
    }
    throw this.unavailable();
  }

  /** Calls the current member. @returns `undefined` if it failed, in which case all calls go to the next member */
  async attempt<Answer>(send: (channel: Channel) => Promise<Answer>): Promise<Answer | undefined> {
    if (this.#terminalError !== undefined) throw this.#terminalError;
    const channel = this.#channel;
    try {
      const answer = await send(channel);
      this.foreignRefusal = undefined;
      return answer;
    } catch (error) {
      if (error instanceof RobustError && ['MEMBER_REMOVED', 'NODE_TWICE'].includes(error.code)) this.end(error);
      if (this.#terminalError !== undefined) throw this.#terminalError;
      // the member may be the one with the wrong volume
      if (error instanceof RobustError && error.code === 'DATA_FOREIGN') this.foreignRefusal = error;
      else if (!isMemberSpecific(error)) throw error;
      // another call may have failed over already
      if (channel === this.#channel) this.#failOver(error.message);
      return undefined;
    }
  }

  unavailable(): StorageError {
    const each = this.#candidates.map((address) => `${address} (${this.#errors.get(address) ?? 'no answer yet'})`);
    return new StorageError('META_UNAVAILABLE', `no member of Meta serves this node: ${each.join(', ')}`, {
      outcome: 'unknown',
      hint: 'More than half of the nodes with the role meta must run, with the token and the cluster.tls authority of this one. If their addresses have changed, list the new ones in meta.addrs or meta.seeds. If their token has, start this node with --join and --token-file',
    });
  }

  end(error: RobustError): void {
    if (this.#terminalError !== undefined) return;
    this.#terminalError = error;
    this.#channel.close();
  }

  get #candidates(): string[] {
    return [...new Set([...this.addresses, ...this.#seeds])];
  }

  #failOver(why: string): void {
    const { address } = this.#channel;
    this.#errors.set(address, why);
    this.#channel.close();
    const candidates = this.#candidates;
    const next = candidates[(candidates.indexOf(address) + 1) % candidates.length];
    this.#channel = new Channel(next ?? address, this.#options);
  }
}

/** Whether another member might respond differently. */
function isMemberSpecific(error: unknown): error is StorageError {
  return isStorageError(error) && (error.retryable || error.code === 'CORRUPT' || error.code === 'IO_ERROR');
}
