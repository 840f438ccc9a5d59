/** The relevant fields of a bucket's lifecycle rule. */
export interface LifecycleRule {
  readonly isEnabled: boolean;
  /** The key prefix that the rule applies to. */
  readonly prefix: string;
  readonly deletesOldVersions: boolean;
}

export function deletesOldVersions(rules: readonly LifecycleRule[], prefix: string): boolean {
  return rules.some((rule) => rule.isEnabled && rule.deletesOldVersions && prefix.startsWith(rule.prefix));
}
