/**
 * The handshake between two nodes. Each proves that it knows the cluster secret without revealing it. The proof covers
 * the peer's nonce, so it cannot be replayed:
 *
 *     client                            server
 *     hello, nonce           ->
 *                            <-         hello, nonce, proof; or a refusal
 *     proof, first request   ->
 */
import { createHmac, timingSafeEqual } from 'node:crypto';
import type { ErrorDetails } from '@robustmq/core';

export interface Identity {
  /** The id of the cluster. */
  readonly cluster: string;
  readonly node: number;
  /** Identifies the process. */
  readonly session: string;
  /** The cluster's shared secret. Either all nodes have one or none does. */
  readonly secret?: string;
}

/** Versions of the messages that this build reads and writes. */
export const VERSIONS = { lowest: 1, highest: 1 } as const;

const MAGIC = 'robustmq';

export interface Hello extends Omit<Identity, 'secret'> {
  readonly lowest: number;
  readonly highest: number;
  /** Client only: the node that it wants to reach. */
  readonly to?: number;
  /** Server only: the total bytes of requests that it processes concurrently. */
  readonly credit?: number;
  /** With a secret: the challenge that the peer's proof must cover. */
  readonly nonce?: string;
  readonly proof?: string;
  /** For the peer's {@link PeerCheck}. A process that only looks for members, or asks to join, sends none. */
  readonly claims?: Claims | undefined;
  /** The sender's {@link PeerCheck} refuses the peer. It comes with the proof, so that both sides can trust it. */
  readonly refusal?: string | undefined;
}

type Claims = Readonly<Record<string, unknown>>;
type ClaimingPeer = Pick<Hello, 'node' | 'session' | 'to'> & { readonly claims: Claims };

/** Tells apart nodes that know the same secret. */
export interface PeerCheck {
  /** What this node tells a peer, as JSON of up to 1 KiB. */
  claims(peer: number | undefined): Claims;
  /** Why the peer is refused, and what to do. Called in the handshake, and before each request that the peer sends. */
  refusal(peer: ClaimingPeer): string | undefined;
  /** Called once a connecting peer has proven the secret, and before each of its requests. */
  heard?(peer: ClaimingPeer, refusal: string | undefined): void;
  /** Called when either side refuses the other's claims, after the peer has proven the secret. */
  refused?(node: number, why: string): void;
}

export function hasClaims(hello: Hello): hello is Hello & ClaimingPeer {
  return hello.claims !== undefined;
}

/** The refusal of a peer without claims, on a connection between two node ids. Calls to an address need none. */
export function withoutClaims({ node }: Hello): Refusal {
  return {
    message: `node ${node} has not joined yet, or its release is too old to run in this cluster`,
    hint: 'To upgrade from such a release, stop all nodes and start them on the new one',
  };
}

/** Why a peer was rejected, and how to fix it. */
export interface Refusal extends Pick<ErrorDetails, 'hint'> {
  readonly message: string;
}

export function encodeHello(
  { cluster, node, session }: Identity,
  more: Pick<Hello, 'to' | 'credit' | 'nonce' | 'proof' | 'claims' | 'refusal'>,
): Uint8Array {
  const hello: Hello & { magic: string } = { magic: MAGIC, ...VERSIONS, cluster, node, session, ...more };
  return Buffer.from(JSON.stringify(hello));
}

/**
 * An HMAC that proves knowledge of the secret. `by` keeps one side from reflecting the other's proof, since both use
 * the same nonces.
 */
export function proofOf(secret: string, by: 'who connects' | 'who answers', nonces: readonly unknown[]): string {
  return createHmac('sha256', secret)
    .update(JSON.stringify([by, ...nonces]))
    .digest('base64');
}

export function isProof(received: unknown, expected: string): boolean {
  const [one, other] = [Buffer.from(String(received)), Buffer.from(expected)];
  return one.length === other.length && timingSafeEqual(one, other);
}

/** @throws Error if the bytes are not a valid hello */
export function decodeHello(bytes: Uint8Array): Hello {
  const json: unknown = JSON.parse(Buffer.from(bytes).toString());
  if (typeof json !== 'object' || json === null) throw new Error('the hello is not an object');
  const { magic, cluster, node, session, lowest, highest, to, credit, nonce, proof, claims, refusal } =
    json as Readonly<Record<string, unknown>>;
  if (magic !== MAGIC || typeof cluster !== 'string' || typeof session !== 'string')
    throw new Error('the hello is not from a RobustMQ node');
  return {
    cluster,
    session,
    node: requireInteger(node),
    lowest: requireInteger(lowest),
    highest: requireInteger(highest),
    ...(to !== undefined && { to: requireInteger(to) }),
    ...(credit !== undefined && { credit: requireInteger(credit) }),
    ...(nonce !== undefined && { nonce: String(nonce) }),
    ...(proof !== undefined && { proof: String(proof) }),
    ...(typeof claims === 'object' && claims !== null && { claims: { ...claims } }),
    ...(typeof refusal === 'string' && { refusal }),
  };
}

/** Validates a peer's `hello`. Returns the reason to reject it, if any. */
export function validateHello(own: Identity, hello: Hello): Refusal | undefined {
  if (hello.cluster !== own.cluster)
    return {
      message: `node ${hello.node} is of cluster ${hello.cluster}, node ${own.node} of another one`,
      hint: 'Two clusters share an address: look at cluster.advertised and cluster.port of both',
    };
  if (hello.to !== undefined && hello.to !== own.node)
    return {
      message: `node ${hello.node} looks for node ${hello.to}, and this is node ${own.node}`,
      hint: `This node may have another node's volume. Otherwise set cluster.advertised of node ${hello.to} to its own address`,
    };
  if (hello.highest < VERSIONS.lowest || hello.lowest > VERSIONS.highest)
    return {
      message: `node ${hello.node} speaks versions ${hello.lowest} to ${hello.highest}, node ${own.node} ${VERSIONS.lowest} to ${VERSIONS.highest}`,
      hint: 'Upgrade the older of the two, one release after the other',
    };
  if ((own.secret === undefined) !== (hello.nonce === undefined)) return NO_SECRET;
  return undefined;
}

/** The refusal for a peer that cannot prove that it knows the secret. */
export const NO_SECRET: Refusal = {
  message: 'it does not know the secret of the cluster',
  hint: 'Only nodes with the metadata of this cluster may connect here',
};

/** The highest version that both sides support. */
export function versionWith(hello: Hello): number {
  return Math.min(hello.highest, VERSIONS.highest);
}

export function encodeRefusal(refusal: Refusal): Uint8Array {
  return Buffer.from(JSON.stringify(refusal));
}

/** @throws Error if the bytes are not a valid refusal */
export function decodeRefusal(bytes: Uint8Array): Refusal {
  const { message, hint } = JSON.parse(Buffer.from(bytes).toString()) as Readonly<Record<string, unknown>>;
  return { message: String(message), ...(typeof hint === 'string' && { hint }) };
}

function requireInteger(value: unknown): number {
  if (typeof value !== 'number' || !Number.isSafeInteger(value) || value < 0)
    throw new Error(`the hello has ${value} where a non-negative integer is expected`);
  return value;
}
