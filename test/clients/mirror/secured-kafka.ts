import { readFileSync } from 'node:fs';
import { join } from 'node:path';

export const MECHANISMS = { plain: 'PLAIN', sha256: 'SCRAM-SHA-256', sha512: 'SCRAM-SHA-512' };
export const PASSWORD = 'a-test-password';

export function pem(name: string): string {
  return join(import.meta.dirname, `../../support/certificates/${name}.pem`);
}

export function keystoreSettings(): Record<string, string> {
  const inline = (name: string): string => readFileSync(pem(name), 'utf8').replaceAll('\n', '\\n');
  return {
    'ssl.keystore.type': 'PEM',
    'ssl.keystore.key': inline('server-key'),
    'ssl.keystore.certificate.chain': inline('server'),
  };
}

export function securitySettings(): Record<string, string> {
  const modules = 'org.apache.kafka.common.security';
  return {
    ...keystoreSettings(),
    'sasl.enabled.mechanisms': Object.values(MECHANISMS).join(),
    'listener.name.sasl_ssl.plain.sasl.jaas.config': `${modules}.plain.PlainLoginModule required user_mirror="${PASSWORD}";`,
    'listener.name.sasl_ssl.scram-sha-256.sasl.jaas.config': `${modules}.scram.ScramLoginModule required;`,
    'listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config': `${modules}.scram.ScramLoginModule required;`,
    'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    // the test itself uses the listener without a login
    'super.users': 'User:ANONYMOUS',
    'broker.session.timeout.ms': '9000',
  };
}
