import { RobustError } from '@robustmq/core';
import type { TlsValues } from '@robustmq/core/internal/settings';
import type { ListenerSettings } from '../listener-settings.ts';

const TCP_ONLY = ['webSocket', 'proxyProtocol', 'reusePort'] as const;

/**
 * Validates a listener that has `quic` set.
 * @param isSupported whether the broker's protocol can be served over QUIC
 * @returns the listener's TLS settings
 * @throws CONFIG_VALUE
 */
export function checkQuicSettings(settings: ListenerSettings, setting: string, isSupported: boolean): TlsValues {
  const refusal = (reason: string, hint: string): RobustError =>
    new RobustError('CONFIG_VALUE', `${setting}.quic cannot be used: ${reason}`, { hint });
  if (!isSupported) throw refusal('only MQTT is served over QUIC', 'Remove quic from this listener');
  const other = TCP_ONLY.find((name) => settings[name] === true);
  if (other !== undefined)
    throw refusal(`${other} works only over TCP`, `Use separate listeners for quic and ${other}`);
  if (settings.tls === undefined) throw refusal('QUIC is always encrypted', 'Set tls.certificate and tls.key');
  return settings.tls;
}
