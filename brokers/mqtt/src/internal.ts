/** For the server. Not public API. */

export { isReceivedKey } from './session/records.ts';
