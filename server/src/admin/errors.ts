import { isStorageError, type Logger, RobustError } from '@robustmq/core';
import type { FastifyReply, FastifyRequest } from 'fastify';

/** The body of every error response. */
export interface ErrorBody {
  readonly code: string;
  readonly message: string;
  readonly hint?: string;
}

/** HTTP status for each error code. Other errors are 500, or 400 if the caller is at fault. */
const STATUS_BY_CODE: Readonly<Record<string, number>> = {
  NOT_FOUND: 404,
  TOPIC_UNKNOWN: 404,
  TABLE_UNKNOWN: 404,
  SHARD_UNKNOWN: 404,
  SUBJECT_UNKNOWN: 404,
  KEY_UNKNOWN: 404,
  MESSAGE_UNKNOWN: 404,
  SESSION_UNKNOWN: 404,
  GROUP_UNKNOWN: 404,
  GROUP_ACTIVE: 409,
  QUEUE_UNKNOWN: 404,
  QUEUE_ACTIVE: 409,
  QUEUE_INVALID: 400,
  QUEUES_TOO_MANY: 409,
  DEAD_LETTER_UNKNOWN: 404,
  RETRY_LOSES_NAME: 409,
  RETRY_REACHES_ALL: 409,
  TOPIC_EXISTS: 409,
  WEAKER_DURABILITY: 409,
  CONFIRMATION_REQUIRED: 409,
  ERASURE_INCOMPLETE: 409,
  ONLY_COPY: 409,
  ENGINE_NOT_EMPTY: 409,
  RULES_RISK_DATA: 409,
  QUORUM_AT_RISK: 409,
  DATA_AT_RISK: 409,
  SNAPSHOT_UNKNOWN: 404,
  SNAPSHOT_EXISTS: 409,
  SNAPSHOT_BUSY: 409,
  SNAPSHOT_DISTURBED: 503,
  SNAPSHOTS_OFF: 400,
  META_GUARD_FAILED: 409,
  OFFSET_TRIMMED: 416,
  OFFSET_BEYOND_END: 416,
  BATCH_TOO_LARGE: 413,
  INVALID_ARGUMENT: 400,
  TOPIC_INVALID: 400,
  TOPIC_MIRRORED: 409,
  TOPIC_PROTECTED: 409,
  MIRROR_NOT_READY: 409,
  SOURCE_DENIED: 502,
  SOURCE_INCOMPATIBLE: 502,
  SOURCE_UNAVAILABLE: 503,
  ENGINE_UNKNOWN: 400,
  NOT_SUPPORTED: 400,
  BATCH_INVALID: 400,
  KEY_MISSING: 400,
  PRIORITY_MISMATCH: 400,
  QUEUE_FULL: 429,
  SCHEMA_MISMATCH: 422,
  NOT_COMPACTED: 400,
  KEYS_TOO_MANY: 400,
  REQUEST_INVALID: 400,
  HOST_NOT_ALLOWED: 403,
  NOT_AUTHORIZED: 403,
  ORIGIN_NOT_ALLOWED: 403,
  NOT_AUTHENTICATED: 401,
  USER_UNKNOWN: 404,
  USER_EXISTS: 409,
  USER_INVALID: 400,
  ADMIN_NEEDED: 409,
  LAST_ADMIN: 409,
  RULE_INVALID: 400,
  QUOTA_INVALID: 400,
  FILTER_INVALID: 400,
  DISK_FULL: 507,
  BACKPRESSURE: 503,
  CLOSED: 503,
  NODE_STARTING: 503,
  NODE_DOWN: 503,
  LOGIN_HOOK_DOWN: 503,
  NOT_OWNER: 503,
  NOT_COORDINATOR: 503,
  COORDINATOR_LOADING: 503,
  META_UNAVAILABLE: 503,
  TIMEOUT: 504,
};

/** For Fastify's own errors. */
const HINT_BY_STATUS: Readonly<Record<number, string>> = {
  413: "The body limit is 4 MiB, or 16 MiB for RabbitMQ's management API",
  415: 'Send JSON with the header content-type: application/json',
};

export function sendError(error: unknown, request: FastifyRequest, reply: FastifyReply, logger: Logger): FastifyReply {
  const { status, body } = describeFailure(error, request, logger);
  return reply.code(status).send(body);
}

/** Also logs errors that indicate a bug in the server. */
export function describeFailure(
  error: unknown,
  request: FastifyRequest,
  logger: Logger,
): { readonly status: number; readonly body: ErrorBody } {
  const described = describe(error);
  if (described.status === 500 && !isStorageError(error))
    logger.error({ err: error, url: request.url }, 'an admin request failed');
  return described;
}

export function notFound(request: FastifyRequest, reply: FastifyReply): FastifyReply {
  const body: ErrorBody = {
    code: 'NOT_FOUND',
    message: `there is no ${request.method} ${request.url.split('?')[0]?.slice(0, 200)}`,
    hint: 'GET /openapi.json lists the available routes',
  };
  return reply.code(404).send(body);
}

export function notReady(): RobustError {
  return new RobustError('NODE_STARTING', 'the node is starting', { hint: 'Try again in a moment' });
}

export function invalidRequest(message: string, hint?: string): RobustError {
  return new RobustError('REQUEST_INVALID', message, hint === undefined ? {} : { hint });
}

function describe(error: unknown): { readonly status: number; readonly body: ErrorBody } {
  if (error instanceof RobustError) {
    const { code, message, hint } = error as RobustError;
    // the node's own configuration was checked when it was loaded, so such an error is about the request's settings
    const status = STATUS_BY_CODE[code] ?? (code.startsWith('CONFIG_') ? 400 : 500);
    return { status, body: { code, message, ...(hint === undefined ? {} : { hint }) } };
  }
  if (error instanceof Error) {
    // Fastify's own errors carry a status: invalid JSON, body too large, unsupported media type
    const { statusCode } = error as Error & { statusCode?: number };
    if (statusCode !== undefined && statusCode < 500) {
      const hint = HINT_BY_STATUS[statusCode];
      return { status: statusCode, body: { code: 'REQUEST_INVALID', message: error.message, ...(hint && { hint }) } };
    }
  }
  return { status: 500, body: { code: 'INTERNAL', message: "internal error; see the node's log for details" } };
}
