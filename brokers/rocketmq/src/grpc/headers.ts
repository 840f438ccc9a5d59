/** Sanitizes each call's headers before grpc-js sees them. */
import { EventEmitter } from 'node:events';
import type { IncomingHttpHeaders, ServerHttp2Stream } from 'node:http2';
import type { Server } from '@grpc/grpc-js';
import { RobustError } from '@robustmq/core';

export const HEADERS = {
  clientId: 'x-mq-client-id',
  token: 'x-mq-session-token',
  authorization: 'authorization',
  time: 'x-mq-date-time',
} as const;

const TIMEOUT_HEADER = 'grpc-timeout';
const USED_HEADERS = new Set([...Object.values(HEADERS), TIMEOUT_HEADER, 'grpc-encoding', 'content-type']);
/** The units that can overflow 2^31 ms. A timeout has at most eight digits, so smaller units cannot. */
const UNIT_MS: Readonly<Record<string, number>> = { H: 3_600_000, M: 60_000, S: 1000 };

/**
 * Sanitizes the headers of every call to `server`. No public hook runs early enough, so this accesses the private
 * HTTP/2 servers that the connection injectors created.
 * @throws NOT_SUPPORTED if this grpc-js version stores them elsewhere, because continuing could leak passwords into the
 * log
 */
export function sanitizeHeaders(server: Server, opened?: (stream: ServerHttp2Stream) => void): void {
  const field: unknown = Reflect.get(server, 'http2Servers');
  const servers = field instanceof Map ? [...field.keys()] : [];
  if (servers.length === 0 || !servers.every((one) => one instanceof EventEmitter))
    throw new RobustError('NOT_SUPPORTED', 'RocketMQ cannot be served with this version of @grpc/grpc-js', {
      hint: 'Install the version that @robustmq/broker-rocketmq depends on, without an override',
    });
  for (const http2 of servers)
    http2.prependListener('stream', (stream: ServerHttp2Stream, headers: IncomingHttpHeaders) => {
      sanitize(headers);
      opened?.(stream);
    });
}

function sanitize(headers: IncomingHttpHeaders): void {
  // grpc-js logs every header it rejects, and a header may hold a password
  for (const name in headers)
    if (USED_HEADERS.has(name)) headers[name] = String(headers[name]).replace(/[^ -~]/g, '?');
    else if (!name.startsWith(':')) delete headers[name];
  // grpc-js stores the timeout in 32 bits and ends the call immediately on overflow. The Java client sets one year for
  // telemetry.
  const timeout = String(headers[TIMEOUT_HEADER]);
  if (Number.parseInt(timeout, 10) * (UNIT_MS[timeout.slice(-1)] ?? 0) >= 2 ** 31) delete headers[TIMEOUT_HEADER];
}
