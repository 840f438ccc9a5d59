/**
 * In 0.x each minor version is a separate contract. From 1.0 on, a plug-in needs the same major version and no newer
 * minor. See docs/reference/versioning.md.
 */
export function isSupportedVersion(required: number, supported: number): boolean {
  if (supported < 1) return required === supported;
  return Math.floor(required) === Math.floor(supported) && required <= supported;
}
