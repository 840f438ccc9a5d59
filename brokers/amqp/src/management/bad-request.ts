import { AmqpError } from '../errors.ts';

/** The error that becomes status 400. */
export function badRequest(why: string): AmqpError {
  return new AmqpError('PRECONDITION_FAILED', why);
}
