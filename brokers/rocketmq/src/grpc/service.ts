/** Maps each gRPC call to its handler. Other calls get gRPC's UNIMPLEMENTED. */
import type { handleServerStreamingCall, handleUnaryCall, Server, UntypedHandleCall } from '@grpc/grpc-js';
import type { Admitted, CallContext } from './admission.ts';
import { decode, decodeMessages, encode, type Name, type Read, type Written } from './codec.ts';
import { ackMessage, changeInvisibleDuration, forwardToDeadLetterQueue, receiveMessage } from './consume.ts';
import { endTransaction, sendMessage } from './produce.ts';
import { queryAssignment, queryRoute } from './route.ts';
import { OK, Refused, statusOf } from './status.ts';
import { notifyClientTermination, telemetry } from './telemetry.ts';

/** The memory overhead of a call, in addition to its request. */
const CALL_BYTES = 4096;

type CallOf<Request> = Request extends `${infer Call}Request` ? Call : never;
type Call = CallOf<Name>;
type Answer<C extends Call> = (asker: CallContext, request: Read<`${C}Request`>) => Promise<Written<`${C}Response`>>;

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
  const open = { bytes: 0 };
  const addUnary = <C extends Call>(call: C, answer: Answer<C>): void =>
    add(
      call,
      unary(call, (asker, bytes) => answer(asker, decode(`${call}Request`, bytes)), open),
    );

  addUnary('QueryRoute', queryRoute);
  addUnary('QueryAssignment', queryAssignment);
  addUnary('Heartbeat', async () => ({ status: OK }));
  add(
    'SendMessage',
    unary('SendMessage', (asker, bytes) => sendMessage(asker, decodeMessages(bytes)), open),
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
  answer: (asker: CallContext, bytes: Buffer) => ReturnType<Answer<C>>,
  open: { bytes: number },
): handleUnaryCall<Admitted, Buffer> {
  const response = `${name}Response` as const;
  return async ({ request: { asker, bytes } }, done) => {
    const isFull = open.bytes >= asker.ctx.memory.limit;
    open.bytes += CALL_BYTES + bytes.length;
    try {
      if (isFull) throw new Refused('TOO_MANY_REQUESTS', 'the node has too many requests to work on: try again');
      done(null, encode(response, await answer(asker, bytes)));
    } catch (error) {
      done(null, encode('HeartbeatResponse', { status: statusOf(error, asker.connection.log) }));
    } finally {
      open.bytes -= CALL_BYTES + bytes.length;
    }
  };
}

const receive: handleServerStreamingCall<Admitted, Buffer> = async (call) => {
  const { asker, bytes } = call.request;
  const ended = new AbortController();
  const end = (): void => ended.abort();
  const forget = asker.session.whenEnded(end);
  call.once('cancelled', end);
  try {
    const poll = { signal: ended.signal, deadline: Number(call.getDeadline()) };
    for (const part of await receiveMessage(asker, decode('ReceiveMessageRequest', bytes), poll))
      call.write(encode('ReceiveMessageResponse', part));
  } catch (error) {
    call.write(encode('ReceiveMessageResponse', { status: statusOf(error, asker.connection.log) }));
  }
  forget();
  call.off('cancelled', end).end();
};
