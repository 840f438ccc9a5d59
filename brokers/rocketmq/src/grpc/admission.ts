/** Runs before each call's handler. The client is authenticated from the headers before the request body is read. */
import {
  status as grpc,
  type Metadata,
  ServerInterceptingCall,
  type ServerInterceptingCallInterface,
  type ServerInterceptor,
} from '@grpc/grpc-js';
import type { Services } from '../frontend.ts';
import type { Caller, Credentials } from '../model/port.ts';
import type { RocketSettings } from '../settings.ts';
import { verifySignature } from '../signatures.ts';
import { encode } from './codec.ts';
import type { Connection } from './connection.ts';
import { HEADERS } from './headers.ts';
import type { Session } from './session.ts';
import { GrpcRefusal, statusOf } from './status.ts';

const MAX_CLIENT_ID_LENGTH = 1024;

/** The context of a call, as handlers see it. */
export interface CallContext extends Services {
  readonly caller: Caller;
  readonly session: Session;
  readonly connection: Connection;
}

/** What handlers get in place of a request. */
export interface AdmittedRequest {
  readonly context: CallContext;
  readonly bytes: Buffer;
}

export type ConnectionInfo = ReturnType<ServerInterceptingCallInterface['getConnectionInfo']>;

/**
 * Creates the interceptor that authenticates calls. `findConnection` returns undefined while the node is shutting down.
 */
export function admission(
  services: Services,
  findConnection: (endpoints: ConnectionInfo) => Connection | undefined,
): ServerInterceptor {
  return (method, call) => {
    const endpoints = call.getConnectionInfo();
    const connection = findConnection(endpoints);
    let context: CallContext;
    let isCancelled = false;
    let arrived = (): void => {};

    async function admit(metadata: Metadata, read: () => void): Promise<void> {
      const stopping = { code: grpc.UNAVAILABLE, details: 'the node is stopping' };
      if (connection === undefined) return call.sendStatus(stopping);
      try {
        const clientId = clientIdIn(metadata);
        const caller = await connection.logIn(() =>
          services.model.login(credentialsIn(metadata, services.ctx.config), connection.peer, clientId),
        );
        if (isCancelled || findConnection(endpoints) === undefined) return call.sendStatus(stopping);
        context = { ...services, caller, connection, session: connection.session(caller, clientId) };
      } catch (error) {
        // A HeartbeatResponse works as the error response of any call, because every response type has its status in
        // field 1.
        const answer = encode('HeartbeatResponse', { status: statusOf(error, connection.log) });
        return call.sendMessage(answer, () => call.sendStatus({ code: grpc.OK, details: 'OK' }));
      }
      if (method.requestStream) read();
      else arrived = connection.scheduleRead(read);
    }

    const intercepted = new BufferedCall(call, {
      start: (next) =>
        next({
          onReceiveMetadata: (metadata, pass) => void admit(metadata, () => pass(metadata)),
          onReceiveMessage: (bytes: Buffer, pass) => pass({ context, bytes } satisfies AdmittedRequest),
          onReceiveHalfClose: (pass) => {
            arrived();
            pass();
          },
          onCancel: () => {
            isCancelled = true;
            arrived();
            intercepted.settle();
          },
        }),
    });
    if (!method.requestStream) intercepted.connection = connection;
    return intercepted;
  };
}

/**
 * gRPC waits for each message to be written before it accepts the next. This class sends a complete response in one
 * write instead.
 */
class BufferedCall extends ServerInterceptingCall {
  /** The connection that counts unsent bytes. If undefined, messages wait as usual. */
  connection: Connection | undefined;
  #bytes = 0;

  override sendMessage(message: Buffer, written: () => void): void {
    if (this.connection === undefined) {
      super.sendMessage(message, written);
      return;
    }
    this.#bytes += message.length;
    this.connection.countUnsent(message.length);
    super.sendMessage(message, () => {});
    written();
  }

  /** Releases the call's unsent bytes when it ends for any reason. */
  settle(): void {
    this.connection?.countUnsent(-this.#bytes);
    this.connection = undefined;
  }
}

function clientIdIn(metadata: Metadata): string {
  const clientId = header(metadata, HEADERS.clientId) ?? '';
  if (clientId === '' || clientId.length > MAX_CLIENT_ID_LENGTH)
    throw new GrpcRefusal('CLIENT_ID_REQUIRED', `x-mq-client-id must have 1 to ${MAX_CLIENT_ID_LENGTH} characters`);
  return clientId;
}

/**
 * Reads the credentials from a call's headers. The format is `authorization: MQv2-HMAC-SHA1 Credential=KEY,
 * SignedHeaders=x-mq-date-time, Signature=HEX`.
 */
function credentialsIn(metadata: Metadata, settings: RocketSettings): Credentials {
  const securityToken = header(metadata, HEADERS.token);
  const authorization = header(metadata, HEADERS.authorization);
  if (authorization === undefined) return { securityToken };
  const from = authorization.indexOf('Credential=');
  const to = authorization.lastIndexOf(', SignedHeaders=');
  if (from < 0 || to < from) throw new GrpcRefusal('UNAUTHORIZED', 'the authorization header has no Credential');
  // the Go client appends a region and the service name to the key
  const accessKey = authorization.slice(from + 'Credential='.length, to).replace(/\/[^/]*\/Rocketmq$/, '');
  const read = () => ({
    signature: Buffer.from(/Signature=(\w*)$/.exec(authorization.slice(to))?.[1] ?? '', 'hex'),
    signed: [header(metadata, HEADERS.time) ?? ''],
  });
  return { accessKey: accessKey || undefined, securityToken, isSigned: verifySignature(settings, accessKey, read) };
}

function header(metadata: Metadata, name: string): string | undefined {
  return metadata.get(name)[0]?.toString();
}
