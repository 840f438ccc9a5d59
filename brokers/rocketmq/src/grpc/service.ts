/** Maps each gRPC call to its handler. Other calls get gRPC's UNIMPLEMENTED. */
import type { handleServerStreamingCall, handleUnaryCall, Server, UntypedHandleCall } from '@grpc/grpc-js';
import type { AdmittedRequest, CallContext } from './admission.ts';
import { type Decoded, decode, decodeMessages, type Encodable, encode, type MessageName } from './codec.ts';
import { ackMessage, changeInvisibleDuration, forwardToDeadLetterQueue, receiveMessage } from './consume.ts';
import { endTransaction, sendMessage } from './produce.ts';
import { queryAssignment, queryRoute } from './route.ts';
import { GrpcRefusal, OK, statusOf } from './status.ts';
import { notifyClientTermination, telemetry } from './telemetry.ts';

/** The memory overhead of a call, in addition to its request. */
const CALL_OVERHEAD_BYTES = 4096;

type CallOf<Request> = Request extends `${infer Call}Request` ? Call : never;
type Call = CallOf<MessageName>;
type Handler<C extends Call> = (
  context: CallContext,
  request: Decoded<`${C}Request`>,
) => Promise<Encodable<`${C}Response`>>;

export function serve(server: Server): void {
  const asIs = (bytes: Buffer): Buffer => bytes;
  // pass raw bytes and let the handlers decode, so that a malformed request still gets a response
  const add = (call: string, handler: UntypedHandleCall, streams = {}): void => {
    const method = {
      path: `/apache.rocketmq.v2.MessagingService/${call}`,
      requestStream: false,
      responseStream: false,
      ...streams,
      requestSerialize: asIs,
      requestDeserialize: asIs,
      responseSerialize: asIs,
      responseDeserialize: asIs,
    };
    server.addService({ [call]: method }, { [call]: handler });
  };
  // the total of all in-flight requests; a request of any size is admitted while the total is below the limit
  const inFlight = { bytes: 0 };
  const addUnary = <C extends Call>(call: C, handler: Handler<C>): void =>
    add(
      call,
      unary(call, (context, bytes) => handler(context, decode(`${call}Request`, bytes)), inFlight),
    );

  addUnary('QueryRoute', queryRoute);
  addUnary('QueryAssignment', queryAssignment);
  addUnary('Heartbeat', async () => ({ status: OK }));
  add(
    'SendMessage',
    unary('SendMessage', (context, bytes) => sendMessage(context, decodeMessages(bytes)), inFlight),
  );
  addUnary('EndTransaction', endTransaction);
  addUnary('AckMessage', ackMessage);
  addUnary('ChangeInvisibleDuration', changeInvisibleDuration);
  addUnary('ForwardMessageToDeadLetterQueue', forwardToDeadLetterQueue);
  addUnary('NotifyClientTermination', notifyClientTermination);
  add('ReceiveMessage', receive, { responseStream: true });
  add('Telemetry', telemetry, { requestStream: true, responseStream: true });
}

function unary<C extends Call>(
  name: C,
  handler: (context: CallContext, bytes: Buffer) => ReturnType<Handler<C>>,
  inFlight: { bytes: number },
): handleUnaryCall<AdmittedRequest, Buffer> {
  const response = `${name}Response` as const;
  return async ({ request: { context, bytes } }, done) => {
    const isFull = inFlight.bytes >= context.ctx.memory.limit;
    inFlight.bytes += CALL_OVERHEAD_BYTES + bytes.length;
    try {
      if (isFull) throw new GrpcRefusal('TOO_MANY_REQUESTS', 'the node has too many requests to work on: try again');
      done(null, encode(response, await handler(context, bytes)));
    } catch (error) {
      done(null, encode('HeartbeatResponse', { status: statusOf(error, context.connection.log) }));
    } finally {
      inFlight.bytes -= CALL_OVERHEAD_BYTES + bytes.length;
    }
  };
}

const receive: handleServerStreamingCall<AdmittedRequest, Buffer> = async (call) => {
  const { context, bytes } = call.request;
  const ended = new AbortController();
  const end = (): void => ended.abort();
  const forget = context.session.whenEnded(end);
  call.once('cancelled', end);
  // a turn that finds messages lasts until they count as unread output
  let endTurn: (() => void) | undefined;
  const beforeRead = async (instances: string): Promise<() => void> => {
    endTurn = await context.connection.takeTurn(instances);
    return endTurn;
  };
  try {
    const poll = { signal: ended.signal, deadline: Number(call.getDeadline()), beforeRead };
    for (const part of await receiveMessage(context, decode('ReceiveMessageRequest', bytes), poll))
      call.write(encode('ReceiveMessageResponse', part));
  } catch (error) {
    call.write(encode('ReceiveMessageResponse', { status: statusOf(error, context.connection.log) }));
  }
  endTurn?.();
  forget();
  call.off('cancelled', end).end();
};
