export const REPLY_TO = 'amq.rabbitmq.reply-to';
export const REPLY_PREFIX: string = `${REPLY_TO}.`;

/**
 * Whether this is the name of a direct reply-to queue. Such names are unguessable, so any client that knows one may
 * publish to it.
 */
export function isReplyQueue(name: string): boolean {
  return name.startsWith(REPLY_PREFIX);
}
