import type { Socket } from 'node:net';
import {
  type ConnectionInjector,
  type handleUnaryCall,
  Server,
  ServerCredentials,
  type ServerUnaryCall,
  status,
} from '@grpc/grpc-js';
import { type Random, RobustError } from '@robustmq/core';
import { type Identity, isProof, proofOf, validateHello, versionWith } from '@robustmq/proto';
import { otherToken } from '../raft/join.ts';
import { type CallName, HEADERS, METHODS, type Request, type Response, statusOfFailure } from './schema.ts';

const SETTINGS = {
  'grpc.enable_channelz': 0,
  'grpc.max_receive_message_length': 4 * 1024 * 1024,
  // twice the maximum number of pending mutations per session
  'grpc.max_concurrent_streams': 8192,
  // a node polls four times a second
  'grpc.max_connection_idle_ms': 30_000,
} as const;

export interface Caller {
  readonly node: number;
  /** Whether the call was cancelled. */
  isGone(): boolean;
}

export type Handlers = {
  readonly [Name in Exclude<CallName, 'Hello'>]: (request: Request<Name>, caller: Caller) => Promise<Response<Name>>;
};

/** Rejects if the data directory is not that of the cluster's node with this id. */
type DiskCheck = (node: number, disk: string) => Promise<void>;

/** Serves gRPC on injected connections, to callers that know the cluster token. */
export class GrpcServer {
  readonly #self: Required<Identity>;
  readonly #salt: string;
  readonly #server = new Server(SETTINGS);
  readonly #injector: ConnectionInjector;

  constructor(self: Required<Identity>, handlers: Handlers, random: Random, checkDisk: DiskCheck) {
    this.#self = self;
    this.#salt = random.uuid();
    const guarded = Object.entries(handlers).map(([name, handler]) => [name, this.#guarded(handler, checkDisk)]);
    this.#server.addService(METHODS, {
      ...Object.fromEntries(guarded),
      Hello: unary<Request<'Hello'>>(async (call) => this.#hello(call.request, call.getPeer())),
    });
    // the listener terminates TLS
    this.#injector = this.#server.createConnectionInjector(ServerCredentials.createInsecure());
  }

  accept(socket: Socket): void {
    this.#injector.injectConnection(socket);
  }

  close(): void {
    this.#server.forceShutdown();
  }

  #hello(request: Request<'Hello'>, peer: string): Response<'Hello'> {
    if (request.cluster !== this.#self.cluster) throw otherToken('there');
    const hello = { ...request, session: '' };
    const wrong = validateHello(this.#self, hello);
    if (wrong !== undefined) throw new RobustError('JOIN_REFUSED', wrong.message, wrong);
    const nonce = this.#nonceFor(peer);
    const proof = proofOf(this.#self.secret, 'who answers', [request.nonce, nonce]);
    return { nonce, proof, version: versionWith(hello) };
  }

  /** Binds a proof to this process and to the caller's address and port, without keeping state. */
  #nonceFor(peer: string): string {
    return `${this.#salt} ${peer}`;
  }

  #guarded(
    handler: (request: never, caller: Caller) => Promise<object>,
    checkDisk: DiskCheck,
  ): handleUnaryCall<never, object> {
    const answer = unary<never>(async (call) => {
      const node = Number(call.metadata.get(HEADERS.node)[0]);
      const [disk] = call.metadata.get(HEADERS.disk);
      if (disk !== undefined) await checkDisk(node, String(disk));
      return await handler(call.request, { node, isGone: () => call.cancelled });
    });
    return (call, done) => {
      const nonces = [call.metadata.get(HEADERS.nonce)[0], this.#nonceFor(call.getPeer())];
      const proof = proofOf(this.#self.secret, 'who connects', nonces);
      if (isProof(call.metadata.get(HEADERS.proof)[0], proof)) answer(call, done);
      else done({ code: status.UNAUTHENTICATED, details: 'call Hello on this connection first' });
    };
  }
}

function unary<Input>(
  answer: (call: ServerUnaryCall<Input, object>) => Promise<object>,
): handleUnaryCall<Input, object> {
  return (call, done) => {
    answer(call).then(
      (response) => done(null, response),
      (error: unknown) => done(statusOfFailure(error)),
    );
  };
}
