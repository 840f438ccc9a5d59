/** Recognizes text that was meant to be replaced by a variable. Anyone can guess it, so it is never a secret. */

/** `${NAME}` in any dialect, `$(NAME)` of Kubernetes, and `$NAME` if the name is clearly that of a secret. */
const WHOLE =
  /^\$(\{+ *[A-Za-z_][\w.]* *([:?+=-].*)?\}+|\([A-Z_][A-Z\d_]*\)|[A-Z\d_]*(PASSWORD|PASSWD|_PASS|_PWD?|SECRET|TOKEN|_KEY))$/;
/** A name that no random password contains by chance, even if the closing bracket is missing. */
const NAMES_SECRET = /\$[{(] *[\w.]{0,64}(passw|_pass|_pw|secret|token|_key)/i;
/** What a shell would have replaced: a command that reads a file, or an upper-case name of a secret anywhere. */
const SHELL = /\$\((cat |<) *[\w./-]+\)|\$[A-Z_]{0,64}(_PASSWORD|PASSWORD_|PASSPHRASE|_SECRET|_TOKEN)|^\$[A-Z_]*PASS$/;
const LOWER_CASE = /^\$[a-z_]+_(password|passwd|pass|secret|token|key)$/;
const EMBEDDED = /\$\{ *[A-Za-z_][\w.]* *([:?+=-][^{}]*)?\}/;

/** Certain enough to revoke a stored password. */
export function isReference(text: string): boolean {
  return WHOLE.test(text) || NAMES_SECRET.test(text) || SHELL.test(text);
}

/** Also true for a few random passwords, so it suits only text that an operator can escape or replace. */
export function hasReference(text: string): boolean {
  return isReference(text) || EMBEDDED.test(text) || LOWER_CASE.test(text);
}
