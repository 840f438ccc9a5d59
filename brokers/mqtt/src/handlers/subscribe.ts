import type { UserProperty } from '@robustmq/broker-common/internal/mqtt';
import { RecordFilter } from '@robustmq/broker-common/internal/topics';
import { RobustError } from '@robustmq/core';
import type { Subscribe } from '../codec/packet/subscribe.ts';
import { REASON } from '../codec/reason-codes.ts';
import { protocolError } from '../errors.ts';
import { matchesEvents } from '../events/event.ts';
import { HISTORY_HELP, historyStart } from '../session/history.ts';
import type { SubscriptionRequest } from '../session/port.ts';
import { maySubscribe } from '../session/read-rights.ts';
import type { Session } from '../session/session.ts';
import { sharedParts } from '../session/shared-filter.ts';

/** Each filter is granted or refused individually; {@link onSubscribed} sends the SUBACK. */
export function onSubscribe(session: Session, packet: Subscribe): void {
  const from = historyStart(packet.user, session.clock.wall());
  const where = recordFilter(packet.user);
  if (from === 'unclear' || where instanceof RobustError) {
    refuse(session, packet, where instanceof RobustError ? where.message : HISTORY_HELP);
    return;
  }
  const codes: number[] = [];
  let reason: string | undefined;
  const requests = packet.requests.map((request): SubscriptionRequest | undefined => {
    const { name, filter } = sharedParts(request.filter);
    if (name !== undefined && request.noLocal) throw protocolError('No Local on a shared subscription [MQTT-3.8.3-4]');
    // `$queue/` is EMQX's older syntax for shared subscriptions. No client can publish there, so such a subscription
    // would never receive anything.
    const isInvalid = filter === undefined || filter.startsWith('$queue/');
    if (!isInvalid) reason ??= session.port.explainSubscription?.(filter);
    if (isInvalid || !maySubscribe(session.port, request.filter)) {
      codes.push(isInvalid ? REASON.topicFilterInvalid : REASON.notAuthorized);
      return undefined;
    }
    // a group reads from topics, where it would find no events except those that a Kafka producer has forged
    if (name !== undefined && matchesEvents(filter)) {
      codes.push(REASON.sharedSubscriptionsNotSupported);
      return undefined;
    }
    codes.push(request.qos);
    // a bridge forwards what it receives, so its own messages would loop forever
    const { isBridge = false } = session.client.connect;
    const noLocal = request.noLocal || (isBridge && name === undefined);
    if (noLocal) session.isNoLocal = true;
    const { qos, retainAsPublished, retainHandling } = request;
    return {
      subscription: {
        filter,
        qos,
        noLocal,
        retainAsPublished: retainAsPublished || isBridge,
        identifier: packet.identifier,
        ...(where && { where: where.text }),
      },
      group: name,
      retainHandling,
      from,
    };
  });
  session.port.subscribe(packet.packetId, requests, codes, reason);
}

/** The user property that selects records by header or key. If it is given several times, all must match. */
const FILTER_PROPERTY = 'robust.filter';

function recordFilter(user: readonly UserProperty[] | undefined): RecordFilter | RobustError | undefined {
  const texts = (user ?? []).filter(([name]) => name === FILTER_PROPERTY).map(([, text]) => text);
  return texts.length === 0 ? undefined : RecordFilter.parse(texts.join('&'));
}

function refuse(session: Session, { packetId, requests }: Subscribe, reason: string): void {
  sendSuback(
    session,
    packetId,
    requests.map(() => REASON.implementationSpecific),
    reason,
  );
}

function sendSuback(session: Session, packetId: number, codes: readonly number[], reason: string | undefined): void {
  const bare = { type: 'suback', packetId, codes } as const;
  const explained = reason !== undefined && { ...bare, reason };
  const wantsReason = session.client.connect.properties.requestProblemInformation !== 0; // [MQTT-3.1.2-29]
  session.port.send(explained && wantsReason && session.fits(explained) ? explained : bare); // [MQTT-3.9.2-1]
}

/**
 * Called by the port once the subscriptions are active or refused. Messages may follow from now on, not before
 * [MQTT-3.8.4-1].
 */
export function onSubscribed(session: Session, packetId: number, codes: readonly number[], reason?: string): void {
  if (session.connected) sendSuback(session, packetId, codes, reason);
}
