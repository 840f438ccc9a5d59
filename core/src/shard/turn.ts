let due: { endOfTurn(): void }[] = [];

/**
 * Calls `endOfTurn` after the promise continuations that are already queued. By then, all callers that were notified of
 * a commit have issued their next append. The disk does not wait for their later work, such as socket writes. All
 * shards share one microtask.
 */
export function atEndOfTurn(target: { endOfTurn(): void }): void {
  due.push(target);
  if (due.length === 1) queueMicrotask(runAll);
}

function runAll(): void {
  const targets = due;
  due = [];
  for (const target of targets) target.endOfTurn();
}
