import { brokerServicesOf, OMISSIONS, type OmissionWatch } from '@robustmq/broker-common/internal/services';
import type { NodeParts } from '../../node/node-parts.ts';

/** How long a warning stays after its last cause. */
const WARNING_MS = 3_600_000;

/** Counts the records and headers that consumers did not get, and warns of them. */
export function warnOfOmissions({ metrics, machineClock: clock, readiness, featureSteps }: NodeParts): void {
  const kinds = Object.entries(OMISSIONS).map(([kind, text]) => {
    const counter = metrics.counter(
      'robust_read_omissions_total',
      'Times that a reader left out a stored batch, a record, or some of its headers',
      { kind },
    );
    return { kind, text, counter, until: Number.NEGATIVE_INFINITY, topic: '' };
  });
  const watch: OmissionWatch = (kind, topic) => {
    const known = kinds.find((each) => each.kind === kind);
    if (known === undefined) return;
    known.counter.value++;
    known.until = clock.monotonic() + WARNING_MS;
    known.topic = topic;
  };
  featureSteps.push({
    prepare: ({ storage }) => {
      brokerServicesOf(storage).omissionWatch = watch;
    },
  });
  readiness.warningSources.push(() =>
    kinds
      .filter(({ until }) => until > clock.monotonic())
      .map(({ text, counter, topic }) => ({
        code: 'RECORDS_OMITTED',
        where: 'consumers',
        detail: `${text}: ${counter.value} since startup, last in topic ${topic}`,
      })),
  );
}
