export interface Build {
  readonly version?: string | undefined;
  readonly commit?: string | undefined;
}

const SHORT_COMMIT_LENGTH = 8;

/**
 * A version and its commit in SemVer's notation, such as `1.2.3+4f0c9a1e`. It is one word, because scripts read the
 * columns of `cluster status` by position.
 */
export function buildName({ version = '', commit }: Build): string {
  return commit === undefined ? version : `${version}+${commit.slice(0, SHORT_COMMIT_LENGTH)}`;
}
