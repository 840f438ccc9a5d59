/**
 * The subset of etcd's v3 gRPC API that is used here, with its field names and numbers (etcdserverpb, mvccpb). Unlisted
 * fields are skipped when decoding.
 */
import protobuf from 'protobufjs';

/** proto2 also writes a field that is set to 0, which `Compare.mod_revision` needs: in etcd it is part of a `oneof`. */
export const ETCD_MESSAGES: protobuf.Root = protobuf.parse(
  `syntax = "proto2";

  message ResponseHeader { optional int64 revision = 3; }
  message KeyValue { optional bytes key = 1; optional int64 mod_revision = 3; optional bytes value = 5; }

  message RangeRequest {
    optional bytes key = 1;
    optional bytes range_end = 2;
    optional int64 limit = 3;
    optional int64 revision = 4;
    optional bool keys_only = 8;
  }
  message RangeResponse { optional ResponseHeader header = 1; repeated KeyValue kvs = 2; optional bool more = 3; }
  message PutRequest { optional bytes key = 1; optional bytes value = 2; optional uint64 lease = 3; }
  message DeleteRangeRequest { optional bytes key = 1; }

  // Target 2 compares the key's last modification revision, which is 0 if it does not exist. The omitted field
  // "result" means EQUAL.
  message Compare { optional int32 target = 2; optional bytes key = 3; optional int64 mod_revision = 6; }
  message RequestOp {
    optional RangeRequest request_range = 1;
    optional PutRequest request_put = 2;
    optional DeleteRangeRequest request_delete_range = 3;
    optional TxnRequest request_txn = 4;
  }
  message TxnRequest { repeated Compare compare = 1; repeated RequestOp success = 2; repeated RequestOp failure = 3; }
  message ResponseOp { optional RangeResponse response_range = 1; optional TxnResponse response_txn = 4; }
  message TxnResponse {
    optional ResponseHeader header = 1;
    optional bool succeeded = 2;
    repeated ResponseOp responses = 3;
  }

  message WatchRequest { optional WatchCreateRequest create_request = 1; }
  message WatchCreateRequest { optional bytes key = 1; optional bytes range_end = 2; optional int64 start_revision = 3; }
  message WatchResponse {
    optional bool canceled = 4;
    optional int64 compact_revision = 5;
    optional string cancel_reason = 6;
    repeated Event events = 11;
  }
  // type 0: put; 1: deleted
  message Event { optional int32 type = 1; optional KeyValue kv = 2; }

  message LeaseGrantRequest { optional int64 TTL = 1; }
  message LeaseGrantResponse { optional uint64 ID = 2; }
  message AuthenticateRequest { optional string name = 1; optional string password = 2; }
  message AuthenticateResponse { optional string token = 2; }`,
  { keepCase: true },
).root;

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
