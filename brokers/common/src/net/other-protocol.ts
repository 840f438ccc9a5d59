const PROXY_HINT = 'It seems to send a PROXY header: set proxyProtocol on the listener';
const BY_FIRST_BYTE: Readonly<Record<number, string>> = {
  13: PROXY_HINT,
  22: 'It seems to speak TLS, which this listener does not',
  71: 'It seems to speak HTTP or WebSocket, which this listener does not',
  80: PROXY_HINT,
};

/** A hint for the log when a client's first byte suggests a common misconfiguration. */
export function otherProtocolHint(firstByte: number): string | undefined {
  return BY_FIRST_BYTE[firstByte];
}
