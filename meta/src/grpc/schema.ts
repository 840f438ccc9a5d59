/** The service in `proto/meta.proto`, and the types of its decoded messages. */

import { readFileSync } from 'node:fs';
import { Metadata, type MethodDefinition, type ServiceError, type StatusObject, status } from '@grpc/grpc-js';
import type { Meta, MetaCommitResult, MetaEntry, NodeRole, RobustError } from '@robustmq/core';
import type { SentMutation } from '@robustmq/core/internal/meta';
import { unpackError } from '@robustmq/core/internal/runtime';
import { META_PROTO } from '@robustmq/proto';
import protobuf from 'protobufjs';
import { codecOf } from '../protobuf.ts';
import type { MemberStatus } from '../raft/member-status.ts';
import { packFailure } from '../raft/service.ts';

type Empty = Record<string, never>;

/** Request and response of each call. */
interface Calls {
  Hello: [
    { cluster: string; node: number; nonce: string; lowest: number; highest: number },
    { nonce: string; proof: string; version: number },
  ];
  Join: [
    {
      disk: string;
      address: string;
      id: number;
      roles: readonly NodeRole[];
      features: readonly string[];
      format: number;
    },
    { id: number; seeds: readonly { id: number; address: string }[] },
  ];
  JoinDisposable: Calls['Join'];
  BeginSession: [{ session: string }, Empty];
  Get: [{ key: string }, { row: MetaEntry | null }];
  List: [{ prefix: string; after: string; limit: number }, Awaited<ReturnType<Meta['list']>>];
  Commit: [{ mutations: readonly SentMutation[] }, { results: readonly MetaCommitResult[] }];
  Watch: [{ after: number }, { changes: readonly Change[]; skippedTo: number; status: MemberStatus }];
  Members: [Empty, MemberStatus];
  TransferLeader: [{ to: number }, Empty];
}

export interface Change {
  readonly revision: number;
  readonly events: readonly { readonly key: string; readonly value: Uint8Array; readonly isDeleted: boolean }[];
}

export type CallName = keyof Calls;
export type Request<Name extends CallName> = Readonly<Calls[Name][0]>;
export type Response<Name extends CallName> = Readonly<Calls[Name][1]>;

export const HEADERS = {
  node: 'robustmq-node',
  disk: 'robustmq-disk',
  nonce: 'robustmq-nonce',
  proof: 'robustmq-proof',
} as const;
const FAILURE = 'robustmq-failure-bin';

interface Failure {
  readonly code: string;
  readonly message: string;
  readonly hint?: string | undefined;
  readonly retryable: boolean;
  readonly mayBeApplied: boolean;
}

const { root } = protobuf.parse(readFileSync(META_PROTO, 'utf8'));
const FAILURE_CODEC = codecOf<Failure>(root.lookupType('Failure'));

type Methods = { readonly [Name in CallName]: MethodDefinition<Request<Name>, Response<Name>> };

export const METHODS: Methods = Object.fromEntries(
  root.lookupService('Meta').methodsArray.map(({ name, requestType, responseType }) => {
    const request = codecOf(root.lookupType(requestType));
    const response = codecOf(root.lookupType(responseType));
    const method = {
      path: `/robustmq.meta.v1.Meta/${name}`,
      requestStream: false,
      responseStream: false,
      requestSerialize: request.encode,
      requestDeserialize: request.decode,
      responseSerialize: response.encode,
      responseDeserialize: response.decode,
    };
    return [name, method];
  }),
) as Methods; // `Calls` describes the same service

export function statusOfFailure(error: unknown): StatusObject {
  const { outcome, ...failure } = packFailure(error);
  const metadata = new Metadata();
  metadata.set(FAILURE, FAILURE_CODEC.encode({ ...failure, mayBeApplied: outcome === 'unknown' }));
  return { code: status.FAILED_PRECONDITION, details: failure.message, metadata };
}

/** Returns `undefined` if the error did not come from a member. */
export function failureOf({ metadata }: ServiceError): RobustError | undefined {
  const [bytes] = metadata.get(FAILURE);
  if (!Buffer.isBuffer(bytes)) return undefined;
  const { code, message, hint, retryable, mayBeApplied } = FAILURE_CODEC.decode(bytes);
  return unpackError({
    code,
    message,
    retryable,
    outcome: mayBeApplied ? 'unknown' : 'none',
    ...(hint ? { hint } : {}),
  });
}
