/** Producer requests: storing messages, forwarding replies and ending transactions. */
import { mapPaced } from '../model/map-paced.ts';
import { groupOfRetryTopic } from '../model/names.ts';
import type { Caller, OutgoingMessage, SendResult } from '../model/port.ts';
import { RemotingRefusal, Request, Status, SysFlag } from './codes.ts';
import type { Command } from './frame.ts';
import { addressOf, REPLY_TOPIC } from './names.ts';
import { type Envelope, property, toOutgoing } from './properties.ts';
import { type Client, EMPTY_SUCCESS, type Handlers, integer, optionalInteger, type Response, text } from './request.ts';
import { replyAddressOf, withRequester } from './requesters.ts';

export const sending: Handlers = {
  [Request.SEND_MESSAGE]: send,
  [Request.SEND_MESSAGE_V2]: send,
  [Request.SEND_BATCH_MESSAGE]: send,
  [Request.SEND_REPLY_MESSAGE]: sendReply,
  [Request.SEND_REPLY_MESSAGE_V2]: sendReply,
  [Request.END_TRANSACTION]: async ({ fields }, caller, { model }) => {
    const outcome = integer(fields, 'commitOrRollback');
    const id = fields.transactionId || text(fields, 'msgId');
    if (outcome === SysFlag.TRANSACTION_COMMIT) await model.endTransaction(caller, id, 'commit');
    if (outcome === SysFlag.TRANSACTION_ROLLBACK) await model.endTransaction(caller, id, 'rollback');
    return EMPTY_SUCCESS;
  },
};

const V1_FIELD_NAMES = {
  group: 'producerGroup',
  topic: 'topic',
  queue: 'queueId',
  sysFlag: 'sysFlag',
  bornAt: 'bornTimestamp',
  flag: 'flag',
  properties: 'properties',
  retries: 'reconsumeTimes',
  max: 'maxReconsumeTimes',
  batch: 'batch',
};
const V2_FIELD_NAMES: typeof V1_FIELD_NAMES = {
  group: 'a',
  topic: 'b',
  queue: 'e',
  sysFlag: 'f',
  bornAt: 'g',
  flag: 'h',
  properties: 'i',
  retries: 'j',
  max: 'l',
  batch: 'm',
};

/**
 * The connection's next request starts only after these messages are passed to the model, so messages are stored in
 * arrival order.
 */
function send({ code, fields, body }: Command, caller: Caller, client: Client): Promise<Response> {
  const names = code === Request.SEND_MESSAGE ? V1_FIELD_NAMES : V2_FIELD_NAMES;
  const topic = text(fields, names.topic);
  const envelope: Envelope = {
    queue: integer(fields, names.queue, -1),
    bornAt: optionalInteger(fields, names.bornAt),
    bornHost: client.peer.host,
    retries: optionalInteger(fields, names.retries) || undefined,
    maxRetries: retryLimitOf(client, topic, optionalInteger(fields, names.max)),
    compression: compressionOf(integer(fields, names.sysFlag, 0)),
    producerGroup: fields[names.group],
    nowMs: Math.floor(client.ctx.clock.wall()),
  };
  if (code === Request.SEND_BATCH_MESSAGE || fields[names.batch] === 'true')
    return sendBatch(topic, decodeBatch(body, envelope), caller, client);
  const message = toOutgoing(fields[names.properties] ?? '', body, integer(fields, names.flag, 0), envelope);
  // register the producer now, because its first heartbeat may be 30 s away
  const producerGroup = message.transaction?.producerGroup;
  if (producerGroup !== undefined) client.registrations.addProducer(caller, producerGroup);
  const address = replyAddressOf(message);
  const isRequest =
    address !== undefined &&
    client.model.maySend(caller, topic) &&
    client.cluster.requesters.add(client, caller, topic, address);
  return client.model.send(caller, topic, [isRequest ? withRequester(message, caller) : message]).then((sent) =>
    receipt(
      sent,
      sent.map(({ locator }) => client.storeHost.offsetId(locator)),
    ),
  );
}

/**
 * A consumer that sends a message to its retry topic has already counted the coming retry. An orderly consumer does so
 * only when it gives up.
 */
function retryLimitOf({ registrations }: Client, topic: string, requested: number | undefined): number | undefined {
  const group = groupOfRetryTopic(topic);
  if (group !== undefined && registrations.isOrderly(group)) return 0;
  return requested === undefined || requested < 0 ? undefined : requested + 1;
}

async function sendBatch(
  topic: string,
  batch: Iterable<OutgoingMessage>,
  caller: Caller,
  client: Client,
): Promise<Response> {
  const { ctx, model, storeHost } = client;
  const release = client.hold();
  let sending: Promise<readonly SendResult[]>;
  try {
    sending = model.send(caller, topic, await mapPaced(ctx.clock, batch, (message) => message));
  } finally {
    release();
  }
  const sent = await sending;
  return receipt(sent, await mapPaced(ctx.clock, sent, ({ locator }) => storeHost.offsetId(locator)));
}

/** A reply is not stored. Its properties and body, compressed or not, are forwarded to the requester unchanged. */
async function sendReply({ code, fields, body }: Command, caller: Caller, client: Client): Promise<Response> {
  const names = code === Request.SEND_REPLY_MESSAGE ? V1_FIELD_NAMES : V2_FIELD_NAMES;
  const nowMs = Math.floor(client.ctx.clock.wall());
  const properties = fields[names.properties] ?? '';
  const address = replyAddressOf(toOutgoing(properties, body, 0, { nowMs, producerGroup: undefined }));
  if (address === undefined) throw illegalMessage('a reply needs the properties REPLY_TO_CLIENT and CORRELATION_ID');
  const header = {
    // Java's client refuses a header that lacks one of these
    producerGroup: fields[names.group] ?? '',
    topic: REPLY_TOPIC,
    queueId: '0',
    defaultTopic: REPLY_TOPIC,
    defaultTopicQueueNums: '1',
    sysFlag: String(integer(fields, names.sysFlag, 0)),
    flag: String(integer(fields, names.flag, 0)),
    bornTimestamp: String(integer(fields, names.bornAt, nowMs)),
    bornHost: addressOf(client.peer),
    storeTimestamp: String(nowMs),
    properties: property('PUSH_REPLY_TIME', String(nowMs)) + properties,
  };
  await client.model.admitReply(caller, REPLY_TOPIC, body.length, Buffer.byteLength(properties));
  const outcomes = await client.cluster.reply({ ...address, fields: header, body });
  if (outcomes.every((outcome) => outcome === 'refused'))
    throw new RemotingRefusal(
      Status.SYSTEM_ERROR,
      `the requester ${address.clientId} is not connected, or cannot get the reply`,
    );
  return { fields: { msgId: client.storeHost.offsetId(0n), queueId: '0', queueOffset: '0' } };
}

function compressionOf(sysFlag: number): OutgoingMessage['compression'] {
  if ((sysFlag & SysFlag.COMPRESSED) === 0) return undefined;
  const type = sysFlag & SysFlag.COMPRESSION_TYPE;
  return type === SysFlag.LZ4 ? 'lz4' : type === SysFlag.ZSTD ? 'zstd' : 'zlib';
}

/** A 4 MiB body holds fewer messages than this, even if they are the smallest that clients create. */
const MAX_BATCH_MESSAGES = 65_536;
/** The limit on user properties and keys across the whole batch. */
const MAX_BATCH_PROPERTIES = 200_000;

/** `(size i32 | magic i32 | CRC i32 | flag i32 | body length i32 | body | properties length i16 | properties)*` */
export function* decodeBatch(bytes: Buffer, envelope: Envelope): Generator<OutgoingMessage> {
  if (envelope.compression !== undefined) throw illegalMessage('a batch cannot be compressed');
  let [messages, entries] = [0, 0];
  const within = (end: number): number => {
    if (end > bytes.length) throw illegalMessage('the batch ends within a message');
    return end;
  };
  let at = 0;
  do {
    if (messages++ === MAX_BATCH_MESSAGES)
      throw illegalMessage(`a batch can have at most ${MAX_BATCH_MESSAGES} messages`);
    const bodyEnd = within(at + 20) + bytes.readUInt32BE(at + 16);
    const end = within(within(bodyEnd + 2) + bytes.readUInt16BE(bodyEnd));
    const properties = bytes.toString('utf8', bodyEnd + 2, end);
    const message = toOutgoing(properties, bytes.subarray(at + 20, bodyEnd), bytes.readInt32BE(at + 12), envelope);
    if (message.transaction !== undefined) throw illegalMessage('a batch cannot hold transactional messages');
    entries += message.properties.size + message.keys.length;
    if (entries > MAX_BATCH_PROPERTIES)
      throw illegalMessage(`a batch can have at most ${MAX_BATCH_PROPERTIES} properties and keys`);
    yield message;
    at = end;
  } while (at < bytes.length);
}

function illegalMessage(what: string): RemotingRefusal {
  return new RemotingRefusal(Status.MESSAGE_ILLEGAL, what);
}

function receipt(sent: readonly SendResult[], offsetIds: readonly string[]): Response {
  const [first] = sent;
  return {
    fields: {
      msgId: offsetIds.join(),
      queueId: String(first?.queue),
      queueOffset: String(first?.offset),
      transactionId: sent.length === 1 ? first?.id : undefined,
    },
  };
}
