import type { TopicEvent } from '../adapter.ts';
import type { TopicTable } from './table.ts';

/** Yields a `created` event for each existing topic, then every change, until either signal is aborted. */
export async function* topicEvents(
  table: TopicTable,
  signal: AbortSignal,
  stopping: AbortSignal,
): AsyncGenerator<TopicEvent> {
  const events: TopicEvent[] = [...table.all()].map((topic) => ({ type: 'created', topic }));
  let taken: TopicEvent[] = [];
  let wake: (() => void) | undefined;
  const stop = table.listen((event) => {
    events.push(event);
    wake?.();
  });
  const onAbort = () => wake?.();
  signal.addEventListener('abort', onAbort);
  stopping.addEventListener('abort', onAbort);
  try {
    while (!signal.aborted && !stopping.aborted) {
      // avoid shift(), which moves all other elements each time; initially there is one event per topic
      if (taken.length === 0) taken = events.splice(0).reverse();
      const event = taken.pop();
      if (event !== undefined) yield event;
      else
        await new Promise<void>((resolve) => {
          wake = resolve;
        });
    }
  } finally {
    stop();
    signal.removeEventListener('abort', onAbort);
    stopping.removeEventListener('abort', onAbort);
  }
}
