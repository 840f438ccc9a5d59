import type { Counter, Metrics } from '@robustmq/core';

export interface Flow {
  readonly received: Counter;
  readonly sent: Counter;
}

/** Counters of the traffic between clients and a broker. */
export interface Traffic {
  readonly packets: Flow;
  /** Counts only PUBLISH packets. */
  readonly messages: Flow;
  readonly bytes: Flow;
  readonly denied: Counter;
}

export function countTraffic(metrics: Metrics): Traffic {
  return {
    packets: {
      received: metrics.counter('robust_mqtt_packets_received_total', 'Packets received from clients'),
      sent: metrics.counter('robust_mqtt_packets_sent_total', 'Packets sent to clients'),
    },
    messages: {
      received: metrics.counter('robust_mqtt_messages_received_total', 'Messages received from clients'),
      sent: metrics.counter('robust_mqtt_messages_sent_total', 'Messages sent to clients'),
    },
    bytes: {
      received: metrics.counter('robust_mqtt_bytes_received_total', 'Packet bytes received from clients'),
      sent: metrics.counter('robust_mqtt_bytes_sent_total', 'Packet bytes sent to clients'),
    },
    denied: metrics.counter(
      'robust_mqtt_messages_denied_total',
      'Messages dropped because their client may not publish them',
    ),
  };
}
