/** The RabbitMQ release whose behaviour the broker follows. Clients and tools choose their requests by it. */
export const RABBITMQ_VERSION = '3.10.0';
