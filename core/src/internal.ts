/** Code that the packages of this repository share. It is not public API, and may change in any release. */
export { CHANGE_OPERATIONS, wouldAllow } from './authorization.ts';
export { holdAnnotations, holdOn } from './topics/hold.ts';
