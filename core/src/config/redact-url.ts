/** Printed in place of a secret. */
export const SECRET_MASK = '********';

/** Masks the credentials and the query of a URL, even one that does not parse. Other text is returned unchanged. */
export function redactUrl(text: string): string {
  const [, scheme, rest = ''] = /^(\s*[a-z][a-z\d+.-]*:\/\/)(.*)$/is.exec(text) ?? [];
  if (scheme === undefined) return text;
  // mask everything: this is either a password that contains ? or a query that contains @
  if (/\?.*@/s.test(rest)) return scheme + SECRET_MASK;
  // up to the last @, since a password may be unescaped; a user without a password is usually a token
  return scheme + rest.replace(/^([^:/?#@]*:)?.*@/s, `$1${SECRET_MASK}@`).replace(/\?.+/s, `?${SECRET_MASK}`);
}
