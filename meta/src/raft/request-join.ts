import { RobustError, StorageError, silentLogger } from '@robustmq/core';
import { NODE_ROLES } from '@robustmq/core/internal/broker';
import { ANNOUNCEMENT } from '@robustmq/core/internal/cluster';
import { type Address, NodeLinks, type NodeLinksOptions } from '@robustmq/proto';
import { Channel } from '../grpc/channel.ts';
import { type Admission, type JoinRequest, otherToken } from './join.ts';
import { nameOfCluster } from './member-directory.ts';
import { DISK, toJson } from './peer-calls.ts';

const TIMEOUT_MS = 15_000;
const NOT_RUNNING_PATTERN =
  /ECONNREFUSED|ENOTFOUND|EAI_AGAIN|UNREACH|ETIMEDOUT|resolution failed|no answer in|not answered in|no hello came/;

export interface JoinOptions extends Pick<NodeLinksOptions, 'clock' | 'random' | 'tls'> {
  /** A member's address. */
  readonly where: string;
  readonly token: string;
  /** The address that a new member will listen on. The join fails if it cannot be bound. */
  readonly listen: Address | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** No member responded. A retry may succeed. */
export class NoResponseError extends RobustError {
  /** Something accepted the connection, but did not speak the member protocol. */
  readonly wasDropped: boolean;

  constructor(where: string, details: { readonly hint: string; readonly cause: Error }, wasDropped: boolean) {
    super('JOIN_REFUSED', `no member answers at ${where}: ${details.cause.message}`, details);
    this.wasDropped = wasDropped;
  }
}

/** @throws JOIN_REFUSED, MEMBER_REMOVED, ROLES_INVALID, PORT_IN_USE, BIND_FAILED */
export async function requestJoin(request: JoinRequest, options: JoinOptions): Promise<Admission> {
  const { where, token, listen, signal, ...world } = options;
  const { id: node = 0, roles = NODE_ROLES } = request;
  const self = { cluster: nameOfCluster(token), node, session: world.random.uuid(), secret: token };
  // no logging: failures are reported in the thrown error
  const links = new NodeLinks({ ...world, self, logger: silentLogger, address: () => undefined });
  links.serve(DISK, async () => toJson(request.disk));
  const channel = new Channel(where, { ...world, token, node });
  const call = request.isDisposable === true ? 'JoinDisposable' : 'Join';
  const interrupt = (): void => channel.close();
  signal?.addEventListener('abort', interrupt);
  try {
    if (listen !== undefined) await links.listen({ ...listen, setting: 'meta' });
    const { id, seeds } = await channel.call(call, { ...request, id: node, roles, ...ANNOUNCEMENT }, TIMEOUT_MS);
    return { id, seeds: Object.fromEntries(seeds.map((seed) => [seed.id, seed.address])) };
  } catch (error) {
    throw explainJoinError(error, options);
  } finally {
    signal?.removeEventListener('abort', interrupt);
    channel.close();
    await links.close();
  }
}

function isUnanswered(error: unknown): error is StorageError {
  return error instanceof StorageError && error.code !== 'META_UNAVAILABLE' && error.cause === undefined;
}

function explainJoinError(cause: unknown, { where, tls }: JoinOptions): unknown {
  if (cause instanceof StorageError && cause.cause instanceof RobustError) return cause.cause;
  if (!isUnanswered(cause)) return cause;
  if (/is of cluster/.test(cause.message)) return otherToken(`at ${where}`);
  const hints = ['Specify meta.host and meta.port of a running node that has the role meta'];
  const wasDropped = cause.code !== 'NOT_SUPPORTED' && !NOT_RUNNING_PATTERN.test(cause.message);
  if (wasDropped) {
    hints.push(
      tls === undefined
        ? 'If it has cluster.tls, this node needs that, too'
        : "It needs cluster.tls, too, and each of the two must trust the authority that signed the other's certificate",
    );
  }
  return new NoResponseError(where, { hint: hints.join('. '), cause }, wasDropped);
}
