/**
 * Cancels a gRPC call on the next turn of the event loop. The continuation of another call may run inside Node's
 * HTTP/2 callback for that call's reset. A cancellation from there sends empty frames until no memory is left (seen in
 * Node 24.20).
 */
export function cancelSoon(call: { cancel(): void }): void {
  setImmediate(() => call.cancel());
}
