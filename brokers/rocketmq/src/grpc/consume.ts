import { machineTime } from '@robustmq/core/internal/runtime';
import { RocketError } from '../errors.ts';
import type { Filter, ReceiveRequest } from '../model/port.ts';
import type { CallContext } from './admission.ts';
import { type Decoded, type Encodable, msOf, toProtoTime } from './codec.ts';
import { LEASE_MS } from './leases.ts';
import { wireMessage } from './message.ts';
import { FilterType } from './messages.ts';
import { GrpcRefusal, OK, status } from './status.ts';

const MAX_BATCH = 1024;
const MAX_POLL_MS = 20_000;
/** The margin that lets an empty response arrive before the client's deadline. */
const RESPONSE_MARGIN_MS = 500;

/**
 * Marks the receipt handles given to push consumers. The mark is in the handle because a consumer's failure report may
 * reach a different node than the one that renews the lease.
 */
const LEASED_PREFIX = '+';

const NO_MESSAGE = status('MESSAGE_NOT_FOUND', 'no new message');
const STALE_HANDLE = status(
  'INVALID_RECEIPT_HANDLE',
  'the receipt handle is unknown, or its invisible time has expired',
);
const MIXED_RESULTS = status('MULTIPLE_RESULTS', 'see the status of each entry');

export interface Poll {
  /** Aborted when the client disconnects or the node stops. */
  readonly signal: AbortSignal;
  /** The call's deadline by the system clock. It may be infinite. */
  readonly deadline: number;
  readonly beforeRead: ReceiveRequest['beforeRead'];
}

/**
 * Receives from all queues of the topic, as Apache's proxy does. Otherwise a simple consumer, which polls the queues in
 * turn, would wait at each empty one.
 */
export async function receiveMessage(
  { ctx: { clock }, model, caller, session, connection }: CallContext,
  request: Decoded<'ReceiveMessageRequest'>,
  { signal, deadline, beforeRead }: Poll,
): Promise<readonly Encodable<'ReceiveMessageResponse'>[]> {
  const { batchSize, autoRenew, invisibleDuration, longPollingTimeout } = request;
  if (batchSize < 1) throw new GrpcRefusal('BAD_REQUEST', 'the batch size must be at least 1');
  if (connection.isBehind)
    throw new GrpcRefusal('TOO_MANY_REQUESTS', 'the client has not read the messages that it was sent');
  const group = request.group?.name ?? '';
  const resource = request.messageQueue?.topic ?? { name: '' };
  const topic = resource.name;
  const requestedMs = longPollingTimeout === null ? MAX_POLL_MS : msOf(longPollingTimeout);
  const deliveries = await model.receive(caller, {
    clientId: session.clientId,
    group,
    topic,
    signal,
    beforeRead,
    filter: filterOf(request.filterExpression),
    max: Math.min(batchSize, MAX_BATCH, autoRenew ? session.leases.nextBatch() : MAX_BATCH),
    invisibleMs: autoRenew ? LEASE_MS : invisibleDuration === null ? 0 : msOf(invisibleDuration),
    maxWaitMs: Math.max(0, Math.min(requestedMs, MAX_POLL_MS, deadline - machineTime(clock) - RESPONSE_MARGIN_MS)),
  });
  if (signal.aborted) {
    // release the messages, because nobody will process them and their message groups would be blocked
    await Promise.allSettled(deliveries.map(({ handle }) => model.release(caller, group, topic, handle, 0)));
    return [{ status: NO_MESSAGE }];
  }
  if (deliveries.length === 0) return [{ status: NO_MESSAGE }];
  if (autoRenew) for (const { handle } of deliveries) session.leases.add(group, topic, handle);
  return [
    { status: OK },
    ...deliveries.map((delivery) => ({
      message: wireMessage(delivery, topic, autoRenew ? LEASED_PREFIX + delivery.handle : delivery.handle),
    })),
    { deliveryTimestamp: toProtoTime(clock.wall()) },
  ];
}

export async function ackMessage(
  { model, caller, session }: CallContext,
  { group, topic, entries }: Decoded<'AckMessageRequest'>,
): Promise<Encodable<'AckMessageResponse'>> {
  if (entries.length === 0 || entries.length > MAX_BATCH)
    throw new GrpcRefusal('BAD_REQUEST', `a request must acknowledge 1 to ${MAX_BATCH} messages`);
  const handles = entries.map(({ receiptHandle }) => handleIn(receiptHandle));
  const wereValid = await model.ack(caller, group?.name ?? '', topic?.name ?? '', handles);
  for (const handle of handles) session.leases.delete(handle);
  return {
    status: !wereValid.includes(false) ? OK : wereValid.includes(true) ? MIXED_RESULTS : STALE_HANDLE,
    entries: entries.map(({ messageId, receiptHandle }, at) => ({
      messageId,
      receiptHandle,
      status: wereValid[at] ? OK : STALE_HANDLE,
    })),
  };
}

/** Push consumers also use this call to report a failure and set the retry delay. */
export async function changeInvisibleDuration(
  { model, caller, session }: CallContext,
  { group, topic, receiptHandle, invisibleDuration }: Decoded<'ChangeInvisibleDurationRequest'>,
): Promise<Encodable<'ChangeInvisibleDurationResponse'>> {
  const handle = handleIn(receiptHandle);
  session.leases.delete(handle);
  const invisibleMs = invisibleDuration === null ? 0 : msOf(invisibleDuration);
  const change = receiptHandle.startsWith(LEASED_PREFIX) ? 'release' : 'changeInvisible';
  await model[change](caller, group?.name ?? '', topic?.name ?? '', handle, invisibleMs);
  return { status: OK, receiptHandle };
}

export async function forwardToDeadLetterQueue(
  { model, caller, session }: CallContext,
  { group, topic, receiptHandle }: Decoded<'ForwardMessageToDeadLetterQueueRequest'>,
): Promise<Encodable<'ForwardMessageToDeadLetterQueueResponse'>> {
  try {
    await model.deadLetter(caller, group?.name ?? '', topic?.name ?? '', handleIn(receiptHandle));
  } catch (error) {
    // Clients repeat this call until it succeeds and meanwhile process nothing else in the batch. With a stale handle,
    // the message is already dead-lettered or will be redelivered.
    if (!(error instanceof RocketError && error.refusal === 'HANDLE_INVALID')) throw error;
  }
  session.leases.delete(handleIn(receiptHandle));
  return { status: OK };
}

function handleIn(receiptHandle: string): string {
  return receiptHandle.startsWith(LEASED_PREFIX) ? receiptHandle.slice(LEASED_PREFIX.length) : receiptHandle;
}

export function filterOf(filter: Decoded<'FilterExpression'> | null): Filter | undefined {
  if (filter === null) return undefined;
  return { type: filter.type === FilterType.SQL ? 'sql' : 'tag', expression: filter.expression };
}
