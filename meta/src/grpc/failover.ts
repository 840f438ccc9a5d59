import type { SecureContextOptions } from 'node:tls';
import { isStorageError, RobustError, StorageError, sleep } from '@robustmq/core';
import { Channel, type ChannelOptions } from './channel.ts';
import type { CallName, Request, Response } from './schema.ts';

/** As long as a member's own node waits for a leader. */
const PATIENCE_MS = 10_000;
export const RETRY_MS = 50;

/** Calls to the members of Meta: one of them until it fails, then the next. */
export class Failover {
  /** `host:port` of the members. */
  addresses: readonly string[];
  /** From the configuration: tried after `addresses`, which may all be out of date. */
  readonly #seeds: readonly string[];
  #options: ChannelOptions;
  #channel: Channel;
  /** By address: why it was left. */
  readonly #troubles = new Map<string, string>();
  #end: RobustError | undefined;

  constructor(addresses: readonly string[], options: ChannelOptions, seeds: readonly string[] = []) {
    this.addresses = addresses;
    this.#seeds = seeds;
    this.#options = options;
    // nodes spread over the members
    this.#channel = new Channel(addresses[options.node % addresses.length] ?? '', options);
  }

  /** Why there will be no answer any more. */
  get ended(): RobustError | undefined {
    return this.#end;
  }

  /** For connections from now on. */
  useTls(tls: SecureContextOptions): void {
    if (this.#options.tls !== undefined) this.#options = { ...this.#options, tls };
  }

  /** Sent again until a member answers. @throws META_UNAVAILABLE, and what the member refuses it with */
  async call<Name extends CallName>(name: Name, request: Request<Name>): Promise<Response<Name>> {
    const { clock } = this.#options;
    const until = clock.monotonic() + PATIENCE_MS;
    while (clock.monotonic() < until) {
      const response = await this.attempt((channel) => channel.call(name, request, PATIENCE_MS));
      if (response !== undefined) return response;
      await sleep({ clock }, RETRY_MS);
    }
    throw this.unavailable();
  }

  /** Asks the member in use. @returns `undefined`: it has failed, and all calls go to the next one */
  async attempt<Answer>(ask: (channel: Channel) => Promise<Answer>): Promise<Answer | undefined> {
    if (this.#end !== undefined) throw this.#end;
    const channel = this.#channel;
    try {
      return await ask(channel);
    } catch (error) {
      if (error instanceof RobustError && ['MEMBER_REMOVED', 'NODE_TWICE'].includes(error.code)) this.end(error);
      if (this.#end !== undefined) throw this.#end;
      if (!isOfThisMember(error)) throw error;
      // another call may have moved on already
      if (channel === this.#channel) this.#leave(error.message);
      return undefined;
    }
  }

  unavailable(): StorageError {
    const each = this.#candidates.map((address) => `${address} (${this.#troubles.get(address) ?? 'no answer yet'})`);
    return new StorageError('META_UNAVAILABLE', `no member of Meta serves this node: ${each.join(', ')}`, {
      outcome: 'unknown',
      hint: 'More than half of the nodes with the role meta must run, with the token and the cluster.tls authority of this one. If their addresses have changed, list the new ones in meta.seeds. If their token has, start this node with --join and --token-file',
    });
  }

  end(error: RobustError): void {
    if (this.#end !== undefined) return;
    this.#end = error;
    this.#channel.close();
  }

  get #candidates(): string[] {
    return [...new Set([...this.addresses, ...this.#seeds])];
  }

  #leave(why: string): void {
    const { address } = this.#channel;
    this.#troubles.set(address, why);
    this.#channel.close();
    const candidates = this.#candidates;
    const next = candidates[(candidates.indexOf(address) + 1) % candidates.length];
    this.#channel = new Channel(next ?? address, this.#options);
  }
}

/** Another member may answer otherwise. */
function isOfThisMember(error: unknown): error is StorageError {
  return isStorageError(error) && (error.retryable || error.code === 'CORRUPT' || error.code === 'IO_ERROR');
}
