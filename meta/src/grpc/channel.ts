import { createSecureContext, type SecureContextOptions } from 'node:tls';
import { Client, type ClientUnaryCall, credentials, Metadata } from '@grpc/grpc-js';
import { type Clock, type Random, type RobustError, StorageError } from '@robustmq/core';
import { isProof, proofOf, VERSIONS } from '@robustmq/proto';
import { cancelSoon } from '../cancel-soon.ts';
import { otherToken } from '../raft/join.ts';
import { nameOfCluster } from '../raft/member-directory.ts';
import { type CallName, failureOf, HEADERS, METHODS, type Request, type Response } from './schema.ts';

const SETTINGS = {
  'grpc.enable_channelz': 0,
  // connect directly to the member, as the frame protocol does
  'grpc.enable_http_proxy': 0,
  'grpc.service_config_disable_resolution': 1,
  // a new channel is a new connection, without the back-off of an old one
  'grpc.use_local_subchannel_pool': 1,
  'grpc.enable_retries': 0,
  // no size limit, because a page holds up to a thousand rows
  'grpc.max_receive_message_length': -1,
} as const;

export interface ChannelOptions {
  readonly token: string;
  /** This node's id; 0 if it has none yet. */
  readonly node: number;
  /** The id of the data directory, once it has joined. Only the cluster that admitted it then answers. */
  readonly disk?: string;
  readonly tls?: SecureContextOptions | undefined;
  readonly clock: Clock;
  readonly random: Random;
}

/** One gRPC connection to one member. */
export class Channel {
  readonly address: string;
  readonly #options: ChannelOptions;
  readonly #client: Client;
  readonly #calls = new Set<ClientUnaryCall>();
  #headers: Promise<Metadata> | undefined;
  #isClosed = false;

  constructor(address: string, options: ChannelOptions) {
    this.address = address;
    this.#options = options;
    const { tls } = options;
    // the CA signs only this cluster's nodes, so host names are not checked; TLS does not accept an IP address as
    // server name
    const secured =
      tls && credentials.createFromSecureContext(createSecureContext(tls), { checkServerIdentity: () => undefined });
    this.#client = new Client(`dns:${address}`, secured ?? credentials.createInsecure(), {
      ...SETTINGS,
      ...(tls && { 'grpc.ssl_target_name_override': 'robustmq' }),
    });
  }

  /**
   * @throws NODE_DOWN if there is no response or the member rejects this connection (`cause` has the reason); otherwise
   * the member's error
   */
  async call<Name extends CallName>(name: Name, request: Request<Name>, timeoutMs: number): Promise<Response<Name>> {
    this.#headers ??= this.#handshake(timeoutMs).catch((cause: RobustError) => {
      if (cause instanceof StorageError) throw cause;
      throw new StorageError('NODE_DOWN', cause.message, { cause });
    });
    return this.#send(name, request, await this.#headers, timeoutMs);
  }

  /** Pending calls fail with NODE_DOWN. */
  close(): void {
    this.#isClosed = true;
    for (const call of this.#calls) cancelSoon(call);
    this.#client.close();
  }

  async #handshake(timeoutMs: number): Promise<Metadata> {
    const { token, node, disk, random } = this.#options;
    const hello = { cluster: nameOfCluster(token), node, nonce: random.uuid(), ...VERSIONS };
    const { nonce, proof } = await this.#send('Hello', hello, new Metadata(), timeoutMs);
    const nonces = [hello.nonce, nonce];
    if (!isProof(proof, proofOf(token, 'who answers', nonces))) throw otherToken('there');
    const headers = new Metadata();
    headers.set(HEADERS.node, `${node}`);
    if (disk !== undefined) headers.set(HEADERS.disk, disk);
    headers.set(HEADERS.nonce, hello.nonce);
    headers.set(HEADERS.proof, proofOf(token, 'who connects', nonces));
    return headers;
  }

  #send<Name extends CallName>(
    name: Name,
    request: Request<Name>,
    headers: Metadata,
    timeoutMs: number,
  ): Promise<Response<Name>> {
    const { path, requestSerialize: write, responseDeserialize: read } = METHODS[name];
    return new Promise((resolve, reject) => {
      if (this.#isClosed) throw new StorageError('NODE_DOWN', 'the connection is closed');
      const call = this.#client.makeUnaryRequest(path, write, read, request, headers, (error, response) => {
        timer.cancel();
        this.#calls.delete(call);
        if (error !== null) reject(failureOf(error) ?? new StorageError('NODE_DOWN', reasonOf(error.details)));
        else if (response !== undefined) resolve(response);
      });
      this.#calls.add(call);
      const timer = this.#options.clock.timer(timeoutMs, () => {
        reject(new StorageError('NODE_DOWN', `no answer in ${timeoutMs} ms`));
        call.cancel();
      });
    });
  }
}

/** Extracts the socket error from gRPC's message. */
function reasonOf(details: string): string {
  return /Last error: (?:Error: )?(.*?)(?: \(\d{4}-|\. Resolution note|$)/s.exec(details)?.[1]?.trim() ?? details;
}
