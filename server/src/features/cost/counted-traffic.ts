/** Collects the bytes that the nodes have exchanged, and prices those that crossed zones. */
import { BILLED_GB } from '@robustmq/core/internal/engine';
import type { AdminContext } from '../../admin/context.ts';
import { trafficPerMonth } from './traffic.ts';

interface TrafficReport {
  readonly crossZoneBytes: number;
  /** Bytes to or from a node without `node.zone`. They are not priced. */
  readonly unknownZoneBytes: number;
  readonly uptimeMs: number;
}

/** Since each node started. */
export interface TrafficJson extends Omit<TrafficReport, 'uptimeMs'> {
  readonly cost: number;
  /** At each node's average rate. */
  readonly perMonth: number;
  /** Nodes that did not respond. */
  readonly uncounted?: readonly number[];
}

export async function countedTraffic(context: AdminContext, perGbBetweenZones: number): Promise<TrafficJson> {
  const { answers, silent } = await context.reports.all(ownTraffic, undefined);
  const sum = (of: (report: TrafficReport) => number): number =>
    answers.reduce((total, { answer }) => total + of(answer), 0);
  const crossZoneBytes = sum((report) => report.crossZoneBytes);
  const bytesPerSecond = sum((report) => (report.crossZoneBytes * 1000) / Math.max(1, report.uptimeMs));
  return {
    crossZoneBytes,
    unknownZoneBytes: sum((report) => report.unknownZoneBytes),
    cost: (crossZoneBytes / BILLED_GB) * perGbBetweenZones,
    perMonth: trafficPerMonth(bytesPerSecond, perGbBetweenZones),
    ...(silent && { uncounted: silent }),
  };
}

export function ownTraffic({ metrics, status }: AdminContext): TrafficReport {
  const bytesBy = (label: string): Map<string, number> => metrics.sums('robust_cluster_traffic_bytes_total', label);
  const [ownZone = ''] = bytesBy('node_zone').keys();
  const report = { crossZoneBytes: 0, unknownZoneBytes: 0, uptimeMs: status().uptimeMs };
  for (const [zone, bytes] of bytesBy('peer_zone')) {
    if (zone === '' || ownZone === '') report.unknownZoneBytes += bytes;
    else if (zone !== ownZone) report.crossZoneBytes += bytes;
  }
  return report;
}
