import type { RobustError } from '@robustmq/core';

/** The callbacks of a command's sender. The machine never calls them: it only returns this object with the reply. */
export interface Reply<A> {
  answered(answer: A): void;
  /** The coordinator could not store the state that the reply depends on, or has moved to another node. */
  failed(failure: RobustError): void;
}

/** A machine's output: a reply and its recipient. */
export interface Answer {
  readonly to: Reply<unknown>;
  readonly answer: unknown;
}

export function answerTo<A>(to: Reply<A>, answer: A): Answer {
  // the types match, and only the recipient inspects the reply
  return { to: to as Reply<unknown>, answer };
}

/** Called by a coordinator when the state that the reply depends on is durable or lost. */
export function deliverAnswer({ to, answer }: Answer, failure?: RobustError): void {
  if (failure === undefined) to.answered(answer);
  else to.failed(failure);
}
