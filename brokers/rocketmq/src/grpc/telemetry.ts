/**
 * The stream that each client keeps open. The client sends its settings and gets them back with the broker's values
 * filled in. Producers also receive transaction checks here.
 */
import type { ServerDuplexStream } from '@grpc/grpc-js';
import type { Membership, RetryPolicy } from '../model/port.ts';
import type { AdmittedRequest, CallContext } from './admission.ts';
import { type Decoded, decode, type Encodable, encode, toProtoTime } from './codec.ts';
import { filterOf } from './consume.ts';
import { MIN_BATCH } from './leases.ts';
import { memberOf } from './member.ts';
import { wireMessage } from './message.ts';
import { Language } from './messages.ts';
import { GrpcRefusal, OK, statusOf } from './status.ts';

const MAX_SETTINGS_BYTES = 1024 * 1024;
/** A client with this many unread commands gets no further transaction checks. */
const MAX_UNREAD = 256;

/** Clients require an exponential backoff policy for producers. */
const SEND_BACKOFF: Encodable<'RetryPolicy'> = {
  maxAttempts: 3,
  exponentialBackoff: { initial: toProtoTime(10), max: toProtoTime(1000), multiplier: 2 },
};
/** RocketMQ's delay levels. */
const DEFAULT_RETRY_POLICY: RetryPolicy = {
  delaysMs: [1, 5, 10, 30, 60, 120, 180, 240, 300, 360, 420, 480, 540, 600, 1200, 1800, 3600, 7200].map(
    (seconds) => 1000 * seconds,
  ),
};
/**
 * The maximum batch size of a push consumer; `Leases.nextBatch` chooses the actual size. Not used for FIFO, where a
 * client processes each batch on one thread.
 */
const PUSH_BATCH = 512;
/** Kept short because a push consumer waits for its poll to end when it shuts down. */
const PUSH_POLL_MS = 5000;

type Call = ServerDuplexStream<AdmittedRequest, Buffer>;

export function telemetry(call: Call): void {
  new Telemetry(call);
}

export async function notifyClientTermination({
  session,
  caller,
}: CallContext): Promise<Encodable<'NotifyClientTerminationResponse'>> {
  session.end('left');
  await session.leases.releaseAll(caller);
  return { status: OK };
}

class Telemetry {
  readonly #call: Call;
  #topics: ReadonlySet<string> = new Set();
  #stopChecks: (() => void) | undefined;
  #leaveSession: (() => void) | undefined;
  #membership: Membership | undefined;
  #hasEnded = false;

  constructor(call: Call) {
    this.#call = call;
    call.on('data', (command: AdmittedRequest) => void this.#handleCommand(command));
    call.once('end', () => this.#end()).once('cancelled', () => this.#end());
  }

  /** Handles one command. The next is read once the response is written. */
  async #handleCommand({ context, bytes }: AdmittedRequest): Promise<void> {
    const call = this.#call.pause();
    // let a departing client end the stream itself, because the Node.js client would otherwise open another
    this.#leaveSession ??= context.session.whenEnded((how) => (how === 'left' ? this.#unregister() : this.#end()));
    try {
      if (bytes.length > MAX_SETTINGS_BYTES)
        throw new GrpcRefusal(
          'PAYLOAD_TOO_LARGE',
          `settings may have at most ${MAX_SETTINGS_BYTES} bytes: use fewer topics`,
        );
      const { settings } = decode('TelemetryCommand', bytes);
      if (settings === null) return void call.resume();
      const answer = { status: OK, settings: await completeSettings(context, settings) };
      if (settings.publishing !== null) this.#registerProducer(context, settings.publishing);
      if (settings.subscription !== null) await this.#registerConsumer(context, settings);
      this.#write(answer, () => call.resume());
    } catch (error) {
      const { log } = context.connection;
      const status = statusOf(error, log);
      // logged because the Java client reports only that it could not start
      log.info(
        { clientId: context.session.clientId, why: status.message },
        'the settings of a RocketMQ client are refused',
      );
      this.#write({ status });
      this.#end();
    }
  }

  #registerProducer({ model, caller, session }: CallContext, { topics }: Decoded<'Publishing'>): void {
    if (this.#hasEnded) return;
    this.#topics = new Set(topics.map(({ name }) => name));
    this.#stopChecks ??= model.addProducer({
      caller,
      serves: (topic, producerGroup) =>
        producerGroup === undefined &&
        (this.#topics.has(topic) || session.hasSentHalfTo(topic)) &&
        this.#call.writableLength < MAX_UNREAD,
      check: (half) =>
        this.#write({
          recoverOrphanedTransactionCommand: {
            message: wireMessage(half, half.topic),
            transactionId: half.id,
          },
        }),
    });
  }

  async #registerConsumer(context: CallContext, settings: Decoded<'Settings'>): Promise<void> {
    const group = settings.subscription?.group?.name ?? '';
    // only operators see this list, so a consumer that it refuses may still start
    const joined = await context.model
      .addReceiver(context.caller, group, memberOf(context, settings))
      .catch(() => undefined);
    this.#membership?.leave();
    this.#membership = joined;
    if (this.#hasEnded) this.#unregister();
  }

  #write(command: Encodable<'TelemetryCommand'>, written?: () => void): void {
    if (!this.#hasEnded) this.#call.write(encode('TelemetryCommand', command), written);
  }

  #unregister(): void {
    this.#membership?.leave();
    this.#stopChecks?.();
    this.#stopChecks = undefined;
  }

  /** Never ends with an error, because the Node.js client crashes on an error that arrives after its shutdown. */
  #end(): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.#unregister();
    this.#leaveSession?.();
    this.#call.end();
  }
}

async function completeSettings(
  { ctx, model, caller }: CallContext,
  settings: Decoded<'Settings'>,
): Promise<Encodable<'Settings'>> {
  const { publishing, subscription } = settings;
  const common = { ...settings, metric: { on: false } };
  if (publishing !== null)
    return {
      ...common,
      backoffPolicy: SEND_BACKOFF,
      publishing: { topics: publishing.topics, maxBodySize: ctx.config.maxMessageBytes, validateMessageType: true },
    };
  if (subscription === null)
    throw new GrpcRefusal('BAD_REQUEST', 'settings must be those of a producer or of a consumer');
  const { fifo, maxRetries, retryPolicy } = await model.group(caller, subscription.group?.name ?? '');
  for (const { expression } of subscription.subscriptions) {
    const filter = filterOf(expression);
    if (filter !== undefined) model.checkFilter(filter);
  }
  return {
    ...common,
    backoffPolicy: {
      maxAttempts: maxRetries + 1,
      ...backoffOf(retryPolicy ?? DEFAULT_RETRY_POLICY, settings.userAgent?.language === Language.NODE_JS),
    },
    subscription: {
      ...subscription,
      fifo,
      receiveBatchSize: fifo ? MIN_BATCH : PUSH_BATCH,
      longPollingTimeout: toProtoTime(PUSH_POLL_MS),
    },
  };
}

function backoffOf(policy: RetryPolicy, isNodeClient: boolean): Encodable<'RetryPolicy'> {
  if (!('delaysMs' in policy)) {
    const { initialMs, maxMs, multiplier } = policy;
    return { exponentialBackoff: { initial: toProtoTime(initialMs), max: toProtoTime(maxMs), multiplier } };
  }
  const { delaysMs } = policy;
  if (!isNodeClient) return { customizedBackoff: { next: delaysMs.map(toProtoTime) } };
  // The Node.js client does not support a list of delays. Given one, it abandons a FIFO message at the first failure.
  return backoffOf({ initialMs: delaysMs[0] ?? 0, maxMs: Math.max(...delaysMs), multiplier: 2 }, true);
}
