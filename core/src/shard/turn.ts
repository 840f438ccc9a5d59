let due: { endOfTurn(): void }[] = [];

/**
 * Calls `endOfTurn` after the promise continuations that are already queued. By then, all callers that were notified of
 * a commit have issued their next append. The disk does not wait for their later work, such as socket writes. All
 * shards share one microtask.
 */
export function atEndOfTurn(one: { endOfTurn(): void }): void {
  due.push(one);
  if (due.length === 1) queueMicrotask(runAll);
}

function runAll(): void {
  const now = due;
  due = [];
  for (const one of now) one.endOfTurn();
}
