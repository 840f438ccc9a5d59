import { storedPrincipal } from '@robustmq/broker-common/internal/access';
import type { MessageProperties } from '@robustmq/broker-common/internal/mqtt';
import type { Clock, Principal } from '@robustmq/core';
import type { DelayedWill } from './port.ts';
import type { StoredWill } from './records.ts';

/** Converts a will to the form stored with a session. */
export function storedWill({ message, delay }: DelayedWill, principal: Principal): StoredWill {
  const { topic, qos, retain, timestamp, payload, properties } = message;
  const { correlationData, ...rest } = properties;
  return {
    topic,
    qos,
    retain,
    timestamp,
    delay,
    author: storedPrincipal(principal),
    payload: base64(payload),
    properties: correlationData === undefined ? rest : { ...rest, correlationData: base64(correlationData) },
  };
}

export function willOf({ payload, delay, properties, author: _, isNoLocal: __, ...message }: StoredWill): DelayedWill {
  const { correlationData, ...rest } = properties;
  return {
    delay,
    message: {
      ...message,
      payload: Buffer.from(payload, 'base64'),
      properties: {
        ...(rest as MessageProperties), // encoded by storedWill
        ...(typeof correlationData === 'string' && { correlationData: Buffer.from(correlationData, 'base64') }),
      },
    },
  };
}

/**
 * A will is stamped with the time of its publication, not of the CONNECT, and its expiry counts from then (section
 * 3.1.3.2.4).
 */
export function willMessage({ message }: DelayedWill, clock: Clock): DelayedWill['message'] {
  return { ...message, timestamp: clock.wall() };
}

function base64(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('base64');
}
