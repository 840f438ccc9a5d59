export { swapSeparators } from '@robustmq/broker-common/internal/topics';

/** The exchange that bridges MQTT and AMQP. */
export const TOPIC_EXCHANGE = 'amq.topic';
/** RabbitMQ's header for MQTT's response topic, as a routing key. */
export const REPLY_TOPIC_HEADER = 'x-reply-to-topic';
