/** The restores, manifests and promotions of releases up to 0.1.3 do not say where a topic's retention came from. */
import {
  RETENTION_ORIGIN_ANNOTATION,
  retentionOriginAnnotation,
  withRetentionOrigin,
} from '../../settings/retention-origin.ts';
import { mergeOverrides } from '../../settings/settings.ts';
import { BUILT_IN_RETENTION_MS } from '../../settings/written-retention.ts';
import type { TopicOverrides } from '../../topic.ts';
import { isRestored } from '../restored-start.ts';

/** Takes their seven days for the built-in retention, which loses no record that a reader is owed. */
export function withGuessedOrigin<Row extends { readonly overrides: TopicOverrides; readonly promoted?: unknown }>(
  row: Row,
): Row {
  const { overrides, promoted } = row;
  const isCarried = promoted !== undefined || isRestored(overrides);
  if (!isCarried || overrides.annotations?.[RETENTION_ORIGIN_ANNOTATION] !== undefined) return row;
  if (overrides.retention?.ms !== BUILT_IN_RETENTION_MS) return { ...row, overrides: withRetentionOrigin(overrides) };
  return { ...row, overrides: mergeOverrides(overrides, { annotations: retentionOriginAnnotation('inherited') }) };
}
