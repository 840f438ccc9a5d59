import { RobustError } from '@robustmq/core';
import { ERRORS } from '../../error-codes.ts';

export function sourceUnavailable(message: string): RobustError {
  return new RobustError('SOURCE_UNAVAILABLE', message, {
    hint: 'Check that the source runs, that this node reaches the addresses that it advertises, and that the settings tls and sasl match its listener',
    retryable: true,
  });
}

export function sourceDenied(message: string): RobustError {
  return new RobustError('SOURCE_DENIED', message, {
    hint: "Check the source's sasl settings. Its user needs Read and DescribeConfigs on the topics, and Describe on the groups and the cluster",
  });
}

export function sourceIncompatible(message: string): RobustError {
  return new RobustError('SOURCE_INCOMPATIBLE', message, {
    hint: 'Check that the address belongs to a broker of Kafka 1.0 or later, not to a controller, and set tls if it uses TLS',
  });
}

/** Throws if a response has an error code. `action` completes "the source could not". */
export function checkErrorCode(code: number, action: string): void {
  if (code === ERRORS.NONE) return;
  const name = errorNameOf(code);
  const toError = name.endsWith('AUTHORIZATION_FAILED') ? sourceDenied : sourceUnavailable;
  throw toError(`the source could not ${action}: ${name}`);
}

export function errorNameOf(code: number): string {
  return Object.entries(ERRORS).find(([, known]) => known === code)?.[0] ?? `error ${code}`;
}
