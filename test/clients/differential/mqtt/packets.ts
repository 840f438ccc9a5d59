/** Builds the MQTT packets for the steps of a scenario. */
import type { IConnectPacket, IPublishPacket, ISubscribePacket, IUnsubscribePacket } from 'mqtt-packet';
import type { Connect, Message, Subscribe } from './steps.ts';

/** Longer than any scenario. */
const LONG_SECONDS = 3600;
const PROPERTIES = {
  payloadFormatIndicator: true,
  messageExpiryInterval: LONG_SECONDS,
  contentType: 'text/plain',
  responseTopic: 'answers',
  correlationData: Buffer.of(0, 255),
  userProperties: { colour: ['red', 'blue'], size: '1' },
};

export function connectPacket(
  prefix: string,
  name: string,
  { version, clean, kept, will, receiveMaximum, usesAliases }: Omit<Connect, 'client'>,
  willPayload: string,
): IConnectPacket {
  return {
    cmd: 'connect',
    protocolVersion: version,
    clientId: prefix + name,
    clean,
    keepalive: 0,
    properties: {
      sessionExpiryInterval: kept ? LONG_SECONDS : 0,
      ...(receiveMaximum && { receiveMaximum }),
      ...(usesAliases && { topicAliasMaximum: 2 }),
    },
    will: will && {
      topic: `${prefix}/${will.topic}`,
      payload: Buffer.from(willPayload),
      qos: will.qos,
      retain: will.retain,
      properties: { ...(will.hasProperties && PROPERTIES), willDelayInterval: will.isDelayed ? LONG_SECONDS : 0 },
    },
  };
}

export function publishPacket(prefix: string, message: Message, payload: string, messageId: number): IPublishPacket {
  const { topic, qos, retain = false, hasProperties } = message;
  const properties = hasProperties ? PROPERTIES : {};
  return { cmd: 'publish', topic: `${prefix}/${topic}`, payload, qos, retain, dup: false, messageId, properties };
}

export function subscribePacket(
  topic: string,
  { qos, options, identifier }: Pick<Subscribe, 'qos' | 'options' | 'identifier'>,
  messageId: number,
): ISubscribePacket {
  const properties = identifier === undefined ? {} : { subscriptionIdentifier: identifier };
  return { cmd: 'subscribe', messageId, subscriptions: [{ topic, qos, ...options }], properties };
}

export function unsubscribePacket(filter: string, messageId: number): IUnsubscribePacket {
  return { cmd: 'unsubscribe', messageId, unsubscriptions: [filter] };
}
