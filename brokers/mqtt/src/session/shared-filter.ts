import { topicFilterProblem } from '@robustmq/broker-common/internal/topics';

/** Splits `$share/name/filter`. The filter is undefined if the syntax is invalid [MQTT-4.8.2-1, 4.8.2-2]. */
export function sharedParts(written: string): {
  readonly name: string | undefined;
  readonly filter: string | undefined;
} {
  if (!written.startsWith('$share/') && written !== '$share') return { name: undefined, filter: written };
  const [, name = '', ...levels] = written.split('/');
  const filter = levels.join('/');
  const isValid = name !== '' && !/[+#]/.test(name) && topicFilterProblem(filter) === undefined;
  return { name, filter: isValid ? filter : undefined };
}

/** The inverse of `sharedParts`: the filter as the client wrote it. */
export function writtenFilter(name: string | undefined, filter: string): string {
  return name === undefined ? filter : `$share/${name}/${filter}`;
}

/**
 * Builds the group name of a shared subscription. Members with different record filters form different groups. `#` is a
 * safe separator because share names cannot contain it. The filter is encoded because group names must not contain `/`.
 */
export function groupName(share: string, where: string | undefined): string {
  return where === undefined ? share : `${share}#${encodeURIComponent(where)}`;
}
