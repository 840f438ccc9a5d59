/** The relevant fields of a bucket's lifecycle rule. */
export interface LifecycleRule {
  readonly id: string;
  readonly isEnabled: boolean;
  /** The rule applies only to objects with this key prefix and all of these tags. */
  readonly prefix: string;
  readonly tags: readonly { readonly key: string; readonly value: string }[];
  readonly hasSizeFilter: boolean;
  /** Whether it deletes current objects, at an age or on a date. */
  readonly expires: boolean;
  /** How many old versions of each key it keeps. Infinite if it deletes none. */
  readonly keptVersions: number;
}

type Tags = Readonly<Record<string, unknown>>;

/** Whether a rule frees every object that was deleted under this prefix. A deleted object has only one old version. */
export function deletesOldVersions(rules: readonly LifecycleRule[], prefix: string, tags: Tags): boolean {
  return rules.some(
    (rule) => appliesTo(rule, tags) && rule.keptVersions === 0 && !rule.hasSizeFilter && prefix.startsWith(rule.prefix),
  );
}

/** Finds a rule that deletes any current object in these folders. */
export function findExpiry(
  rules: readonly LifecycleRule[],
  folders: readonly string[],
  tags: Tags,
): LifecycleRule | undefined {
  const overlaps = ({ prefix }: LifecycleRule): boolean =>
    folders.some((folder) => folder.startsWith(prefix) || prefix.startsWith(folder));
  return rules.find((rule) => appliesTo(rule, tags) && rule.expires && overlaps(rule));
}

function appliesTo(rule: LifecycleRule, tags: Tags): boolean {
  return rule.isEnabled && rule.tags.every(({ key, value }) => tags[key] === value);
}
