/**
 * Padding that makes a message fill at least one packet, even with jumbo frames. A path with a wrong MTU drops only
 * full-size packets, so small messages would pass where records do not.
 */
export const MTU_PROBE: Uint8Array = new Uint8Array(9216);
