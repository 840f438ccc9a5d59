interface Target {
  endOfTurn(): void;
}

/** The two arrays take turns, so that a turn allocates none. */
let due: (Target | undefined)[] = [];
let spare: typeof due = [];
let count = 0;

/**
 * Calls `endOfTurn` after the promise continuations that are already queued. By then, all callers that were notified of
 * a commit have issued their next append. The disk does not wait for their later work, such as socket writes. All
 * shards share one microtask.
 */
export function atEndOfTurn(target: Target): void {
  due[count++] = target;
  if (count === 1) queueMicrotask(runAll);
}

function runAll(): void {
  const targets = due;
  const total = count;
  due = spare;
  spare = targets;
  count = 0;
  for (let at = 0; at < total; at++) {
    const target = targets[at];
    targets[at] = undefined;
    target?.endOfTurn();
  }
}
