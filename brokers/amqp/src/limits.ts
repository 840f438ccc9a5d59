/** Limits on sizes and counts that a client controls. docs/reference/limits.md lists them. */

/** Maximum frame size before a successful login. Large enough for a big token. */
export const MAX_LOGIN_FRAME_BYTES = 16_384;
/** Values in a field table of 0-9-1 or in a list, map or array of 1.0, including nested ones. */
export const MAX_VALUES = 10_000;
/** The limit on values when a stored message is decoded: as many as fit in a frame of the default size. */
export const MAX_STORED_VALUES = 131_072;
export const MAX_HEADERS = 1000;
/** Routing keys in each of the headers `CC` and `BCC`. */
export const MAX_CC_KEYS = 1000;
/** Sections in an AMQP 1.0 message. */
export const MAX_SECTIONS = 1024;

/** Cheap steps, such as map look-ups, that a job does between two yields. */
export const STEPS_PER_YIELD = 512;
