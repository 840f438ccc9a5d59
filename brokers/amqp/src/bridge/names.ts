/** The exchange that bridges MQTT and AMQP. */
export const TOPIC_EXCHANGE = 'amq.topic';
/** RabbitMQ's header for MQTT's response topic, as a routing key. */
export const REPLY_TOPIC_HEADER = 'x-reply-to-topic';

/** Turns an MQTT topic name into a routing key, and back. */
export function swapSeparators(name: string): string {
  return name.replace(/[./]/g, (separator) => (separator === '.' ? '/' : '.'));
}
