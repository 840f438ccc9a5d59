import { RocketError } from '../errors.ts';
import { RemotingRefusal, Request } from './codes.ts';
import type { Command } from './frame.ts';

/**
 * Whether an error response would make the client skip messages. Such requests get no response, so the client times out
 * and retries. Older Java clients treat any error as "the group has no offset" and start at the end of the queue. The
 * Go client treats any response to a send-back as success.
 */
export function errorWouldSkipMessages({ code, language }: Command, error: unknown): boolean {
  if (code === Request.CONSUMER_SEND_MSG_BACK) return language === 'GO';
  if (code !== Request.QUERY_CONSUMER_OFFSET || error instanceof RemotingRefusal) return false;
  // a malformed query is a RemotingRefusal, so BAD_REQUEST comes from a node that does not run this broker
  return !(error instanceof RocketError) || error.retryable || ['INTERNAL', 'BAD_REQUEST'].includes(error.refusal);
}
