/**
 * In 0.x each minor version is a separate contract. From 1.0 on, a plug-in needs the same major version and no newer
 * minor. See docs/versioning.md.
 */
export function isSupportedVersion(asked: number, served: number): boolean {
  if (served < 1) return asked === served;
  return Math.floor(asked) === Math.floor(served) && asked <= served;
}
