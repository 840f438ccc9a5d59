/** Recognizes text that was meant to be replaced by a variable. Anyone can guess it, so it is never a secret. */

/** `${NAME}` in any dialect, `$(NAME)` of Kubernetes, and `$NAME` if the name is clearly that of a secret. */
const WHOLE = /^\$(\{.*\}|\([A-Z_][A-Z\d_]*\)|[A-Z\d_]*(PASSWORD|_PASS|_PW|SECRET|TOKEN|_KEY))$/;
/** Stricter, because a random password may contain these characters. */
const EMBEDDED = /\$\{ *[A-Za-z_][\w.]* *([:?+=-][^{}]*)?\}/;

export function isReference(text: string): boolean {
  return WHOLE.test(text);
}

export function hasReference(text: string): boolean {
  return isReference(text) || EMBEDDED.test(text);
}
