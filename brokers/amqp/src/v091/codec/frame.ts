/** `frame = type channel size payload %xCE` */
export const FRAME = { method: 1, header: 2, body: 3, heartbeat: 8 } as const;
export const FRAME_END = 0xce;
export const FRAME_HEAD_BYTES = 7;
/** Bytes of a frame in addition to its payload. */
export const FRAME_OVERHEAD = 8;
export const MIN_FRAME_BYTES = 4096;
export const BASIC_CLASS = 60;
