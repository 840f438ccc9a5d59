/** Assembles the model from its components. */

import { ClientLog, LogLimit } from '@robustmq/broker-common/internal/net';
import { Queues } from '@robustmq/broker-common/internal/queue';
import { openWhenUsed, StateHost } from '@robustmq/broker-common/internal/state';
import type { BrokerContext, QueueSource } from '@robustmq/core';
import { servicesOf } from '@robustmq/core/internal/storage';
import type { RocketSettings } from '../settings.ts';
import { Callers } from './callers.ts';
import type { ModelDependencies } from './dependencies.ts';
import { Filters } from './filter.ts';
import { GroupPositions } from './group-positions.ts';
import { groupReaders, retryReaders } from './group-readers.ts';
import { Groups } from './groups.ts';
import { HiddenRetries } from './hidden-retries.ts';
import { KeyIndex } from './key-index.ts';
import { withRetries } from './loading.ts';
import { Lookup } from './lookup.ts';
import { Members } from './members.ts';
import { OtherNodes } from './other-nodes.ts';
import type { Model } from './port.ts';
import { PullSource } from './pull-source.ts';
import { PullService } from './pulling.ts';
import { ReceiveService } from './receiving.ts';
import { refusalOf } from './refusal.ts';
import { SendService } from './sending.ts';
import { runCleanup } from './state/cleanup.ts';
import { type Command, STATE_TOPIC, type StateCall } from './state/commands.ts';
import { rocketMachine } from './state/machine.ts';
import { Topics } from './topics.ts';
import { Traffic } from './traffic.ts';
import { Transactions } from './transactions.ts';

export interface OpenModel extends Model {
  readonly source: QueueSource;
  close(): Promise<void>;
}

export function openModel(ctx: BrokerContext<RocketSettings>): OpenModel {
  const { config, clock, metrics } = ctx;
  const machine = rocketMachine({
    checkMs: config.transactionCheckMs,
    maxChecks: config.maxTransactionChecks,
    host: { answered: (due) => void transactions.due(due), failed() {} },
    shardAt: (place) => parts.queues.shardAt(place),
    isDiskFull() {
      const topic = ctx.storage.topic(STATE_TOPIC);
      return topic !== undefined && ctx.storage.placement.isFull(topic);
    },
  });
  const host = new StateHost<Command>(STATE_TOPIC, machine, ctx);
  // `StateCall` pairs each command type with its request and response. Every command is safe to retry.
  const ask: StateCall = (where, type, request) =>
    withRetries(ctx, () => host.requestOwner(where, { ...request, type } as never));
  const callers = new Callers(ctx);
  const topics = new Topics(ctx, callers);
  const others = new OtherNodes(ctx);
  const parts: ModelDependencies = {
    ctx,
    callers,
    topics,
    ask,
    filters: new Filters(),
    keys: new KeyIndex(ctx),
    queues: Queues.acquire(ctx),
    others,
    traffic: new Traffic(clock, callers, others),
    received: metrics.counter('robust_rocketmq_messages_received_total', 'Messages from clients'),
    sent: metrics.counter('robust_rocketmq_messages_sent_total', 'Messages to clients'),
  };
  const transactions: Transactions = new Transactions(parts);
  const members = new Members(parts);
  const receivers = new Members(parts, 'grpc.');
  const positions = new GroupPositions(parts);
  const groups = new Groups(parts, [members, receivers]);
  const { readers } = servicesOf(ctx.storage);
  readers.register('rocketmq-group', groupReaders(parts, members, positions));
  readers.register('rocketmq-retry', retryReaders(parts, members, positions));
  const hidden = new HiddenRetries(clock, positions, (...retry) => sending.retryUnseen(...retry));
  const pulling = new PullService(parts, hidden);
  const lookup = new Lookup(parts);
  const receiving = new ReceiveService(parts, positions);
  const sending: SendService = new SendService(parts, transactions, groups, pulling);
  const stop = new AbortController();
  void openWhenUsed({
    storage: ctx.storage,
    clock,
    signal: stop.signal,
    topic: STATE_TOPIC,
    open: () => host.shards(),
    onError: (err) => ctx.logger.debug({ err }, 'cannot open the RocketMQ state topic yet'),
  }).then(() => runCleanup(ctx, host, stop.signal));

  const log = new ClientLog(new LogLimit(clock), ctx.logger, 'rocketmq');
  const refuse = (error: unknown): never => {
    throw refusalOf(error, log);
  };
  return {
    source: new PullSource(ctx, host, members, positions),
    login: (...request) => callers.login(...request).catch(refuse),
    route: (...request) => topics.route(...request).catch(refuse),
    topics: (caller) => topics.list(caller),
    setTopic: (...request) => topics.set(...request).catch(refuse),
    deleteTopic: (...request) => topics.delete(...request).catch(refuse),
    traffic: (...request) => parts.traffic.of(...request).catch(refuse),
    totalRate: (direction) => parts.traffic.totalRate(direction),
    send: (...request) => sending.send(...request).catch(refuse),
    maySend: (...request) => callers.maySend(...request),
    admitReply: (...request) => sending.admitReply(...request).catch(refuse),
    endTransaction: (...request) => transactions.end(...request).catch(refuse),
    addProducer: (producer) => transactions.addProducer(producer),
    receive: (...request) => receiving.receive(...request).catch(refuse),
    ack: (...request) => receiving.ack(...request).catch(refuse),
    changeInvisible: (...request) => receiving.changeInvisible(...request).catch(refuse),
    release: (...request) => receiving.release(...request).catch(refuse),
    deadLetter: (...request) => receiving.deadLetter(...request).catch(refuse),
    checkFilter: (filter) => void parts.filters.of(filter),
    pull: (...request) => pulling.pull(...request).catch(refuse),
    bounds: (...request) => pulling.bounds(...request).catch(refuse),
    countFrom: (...request) => pulling.countFrom(...request).catch(refuse),
    offsetAt: (...request) => pulling.offsetAt(...request).catch(refuse),
    find: (...request) => pulling.find(...request).catch(refuse),
    lookUp: (...request) => lookup.find(...request).catch(refuse),
    sendBack: (...request) => sending.sendBack(...request).catch(refuse),
    commitOffset: (...request) => positions.commit(...request).catch(refuse),
    resetOffsets: (...request) => positions.reset(...request).catch(refuse),
    offsets: (...request) => positions.list(...request).catch(refuse),
    group: (...request) => groups.settings(...request).catch(refuse),
    setGroup: (...request) => groups.set(...request).catch(refuse),
    deleteGroup: (...request) => groups.delete(...request).catch(refuse),
    groups: (...request) => groups.list(...request).catch(refuse),
    join: (...request) => members.join(...request).catch(refuse),
    members: (...request) => members.list(...request).catch(refuse),
    addReceiver: (...request) => receivers.join(...request, () => {}).catch(refuse),
    receivers: (...request) => receivers.list(...request).catch(refuse),
    lock: (...request) => groups.lock(...request).catch(refuse),
    unlock: (...request) => groups.unlock(...request).catch(refuse),
    async close() {
      stop.abort();
      positions.close();
      parts.keys.close();
      parts.others.close();
      await Promise.all([sending.drain(), host.close(), parts.queues.release()]);
    },
  };
}
