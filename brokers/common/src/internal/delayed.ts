/** Delayed and cron messages. Not public API. */

export { DelayedMessages } from '../delayed/delayed-messages.ts';
export { withAuthor } from '../delayed/intake-author.ts';
export { delayedCursorOf, type WaitingMessage } from '../delayed/listing.ts';
export { DELAY_HEADERS, type IntakeRequest, parseIntakeRequest, parseIsoTime, parseWhen } from '../delayed/when.ts';
