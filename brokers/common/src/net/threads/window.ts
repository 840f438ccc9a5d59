/** How many bytes of one connection may be on their way between the threads, in each direction. */
export const WINDOW_BYTES: number = 128 * 1024;
/** A receiver reports what it has consumed in steps of at least this size. */
export const CREDIT_BYTES: number = WINDOW_BYTES / 4;
