import { OMISSIONS, watchOmissions } from '@robustmq/broker-common/internal';
import type { NodeParts } from '../../node/node-parts.ts';

/** How long a warning stays after its last cause. */
const WARNING_MS = 3_600_000;

/** Counts the records and headers that consumers did not get, and warns of them. */
export function warnOfOmissions({ metrics, machineClock: clock, readiness, shutdown }: NodeParts): void {
  const help = 'Times that a reader left out a stored batch, a record, or some of its headers';
  const kinds = Object.entries(OMISSIONS).map(([kind, text]) => {
    const counter = metrics.counter('robust_read_omissions_total', help, { kind });
    return { kind, text, counter, until: Number.NEGATIVE_INFINITY, topic: '' };
  });
  const unwatch = watchOmissions((kind, topic = '') => {
    const known = kinds.find((each) => each.kind === kind);
    if (known === undefined) return;
    known.counter.value++;
    known.until = clock.monotonic() + WARNING_MS;
    known.topic = topic;
  });
  shutdown.add('omission watch', async () => unwatch());
  readiness.warningSources.push(() =>
    kinds
      .filter(({ until }) => until > clock.monotonic())
      .map(({ text, counter, topic }) => ({
        code: 'RECORDS_OMITTED',
        where: 'consumers',
        detail: `${text}: ${counter.value} since startup${topic && `, last in topic ${topic}`}`,
      })),
  );
}
