/**
 * Releases up to 0.1.3 reserve the id of the next disposable broker with a member row that is marked as removed. The
 * next admission of such a broker replaces or deletes it.
 */
export function isPlaceholder({
  disk,
  isDisposable,
}: {
  readonly disk: string;
  readonly isDisposable?: boolean;
}): boolean {
  return isDisposable === true && disk === 'next disposable broker';
}
