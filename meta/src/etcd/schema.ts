/**
 * The subset of etcd's v3 gRPC API that is used here, with its field names and numbers (etcdserverpb, mvccpb). Unlisted
 * fields are skipped when decoding.
 */
import type { Fields } from '../protobuf.ts';

export const ETCD_MESSAGES: Readonly<Record<string, Fields>> = {
  ResponseHeader: { revision: 'int64 3' },
  KeyValue: { key: 'bytes 1', mod_revision: 'int64 3', value: 'bytes 5' },

  RangeRequest: { key: 'bytes 1', range_end: 'bytes 2', limit: 'int64 3', revision: 'int64 4', keys_only: 'bool 8' },
  RangeResponse: { header: 'ResponseHeader 1', kvs: 'repeated KeyValue 2', more: 'bool 3' },
  PutRequest: { key: 'bytes 1', value: 'bytes 2', lease: 'uint64 3' },
  DeleteRangeRequest: { key: 'bytes 1' },

  // `target` 2 compares the key's last modification revision, which is 0 if it does not exist; omitting `result` means
  // EQUAL
  Compare: { target: 'int32 2', key: 'bytes 3', mod_revision: 'int64 6' },
  RequestOp: {
    request_range: 'RangeRequest 1',
    request_put: 'PutRequest 2',
    request_delete_range: 'DeleteRangeRequest 3',
    request_txn: 'TxnRequest 4',
  },
  TxnRequest: { compare: 'repeated Compare 1', success: 'repeated RequestOp 2', failure: 'repeated RequestOp 3' },
  ResponseOp: { response_range: 'RangeResponse 1', response_txn: 'TxnResponse 4' },
  TxnResponse: { header: 'ResponseHeader 1', succeeded: 'bool 2', responses: 'repeated ResponseOp 3' },

  WatchRequest: { create_request: 'WatchCreateRequest 1' },
  WatchCreateRequest: { key: 'bytes 1', range_end: 'bytes 2', start_revision: 'int64 3' },
  WatchResponse: {
    canceled: 'bool 4',
    compact_revision: 'int64 5',
    cancel_reason: 'string 6',
    events: 'repeated Event 11',
  },
  // `type` 0: put; 1: deleted
  Event: { type: 'int32 1', kv: 'KeyValue 2' },

  LeaseGrantRequest: { TTL: 'int64 1' },
  LeaseGrantResponse: { ID: 'uint64 2' },
  AuthenticateRequest: { name: 'string 1', password: 'string 2' },
  AuthenticateResponse: { token: 'string 2' },
};

// ---- the same messages as TypeScript types

export interface KeyValue {
  readonly key: Buffer;
  readonly value: Buffer;
  readonly mod_revision: number;
}

export interface RangeRequest {
  readonly key: Buffer;
  readonly range_end?: Buffer;
  readonly limit?: number;
  readonly revision?: number;
  readonly keys_only?: boolean;
}

export interface RangeResponse {
  readonly header: { readonly revision: number };
  readonly kvs: readonly KeyValue[];
  readonly more: boolean;
}

/** Exactly one field is set. */
export interface RequestOp {
  readonly request_range?: RangeRequest;
  readonly request_put?: { readonly key: Buffer; readonly value: Uint8Array; readonly lease?: bigint };
  readonly request_delete_range?: { readonly key: Buffer };
  readonly request_txn?: TxnRequest;
}

export interface TxnRequest {
  readonly compare?: readonly { readonly target: 2; readonly key: Buffer; readonly mod_revision: number }[];
  readonly success?: readonly RequestOp[];
  readonly failure?: readonly RequestOp[];
}

export interface TxnResponse {
  readonly header: { readonly revision: number };
  readonly succeeded: boolean;
  readonly responses: readonly {
    readonly response_range: RangeResponse | null;
    readonly response_txn: TxnResponse | null;
  }[];
}

export interface WatchResponse {
  readonly canceled: boolean;
  readonly cancel_reason: string;
  /** If not 0, changes before this revision have been compacted. */
  readonly compact_revision: number;
  readonly events: readonly { readonly type: number; readonly kv: KeyValue }[];
}

/** Request and response types of the unary calls, by service and method. */
export interface EtcdCalls {
  readonly 'KV/Range': [RangeRequest, RangeResponse];
  readonly 'KV/Txn': [TxnRequest, TxnResponse];
  readonly 'Lease/LeaseGrant': [{ readonly TTL: number }, { readonly ID: bigint }];
  readonly 'Auth/Authenticate': [{ readonly name: string; readonly password: string }, { readonly token: string }];
}
