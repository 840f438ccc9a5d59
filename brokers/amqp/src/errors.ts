import { RobustError } from '@robustmq/core';

/** Reply codes of AMQP 0-9-1. */
export const REPLY = {
  CONTENT_TOO_LARGE: 311,
  NO_ROUTE: 312,
  CONNECTION_FORCED: 320,
  INVALID_PATH: 402,
  ACCESS_REFUSED: 403,
  NOT_FOUND: 404,
  RESOURCE_LOCKED: 405,
  PRECONDITION_FAILED: 406,
  FRAME_ERROR: 501,
  SYNTAX_ERROR: 502,
  COMMAND_INVALID: 503,
  CHANNEL_ERROR: 504,
  UNEXPECTED_FRAME: 505,
  RESOURCE_ERROR: 506,
  NOT_ALLOWED: 530,
  NOT_IMPLEMENTED: 540,
  INTERNAL_ERROR: 541,
} as const;

export type ReplyName = keyof typeof REPLY;

/** An error reported to the client. The reply code determines whether it closes the channel or the connection. */
export class AmqpError extends RobustError {
  readonly reply: ReplyName;

  constructor(reply: ReplyName, message: string) {
    super('AMQP_REFUSED', message);
    this.reply = reply;
  }
}
