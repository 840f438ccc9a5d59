/** Whether a snapshot can be restored, as far as is known without reading its records. */
export type Restorable = 'yes' | 'no' | 'unknown';

/**
 * @param needed the files that it needs, or at least the lost ones among them. `damaged` if its manifest or one of its
 * lists is, and undefined if they were not read
 * @param isLost whether a file is missing or known to be damaged
 */
export function isRestorable(
  needed: readonly string[] | 'damaged' | undefined,
  isLost: (file: string) => boolean,
): Restorable {
  if (needed === undefined) return 'unknown';
  return needed === 'damaged' || needed.some(isLost) ? 'no' : 'yes';
}
