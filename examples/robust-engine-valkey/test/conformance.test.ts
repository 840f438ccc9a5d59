import { after, describe, it } from 'node:test';
import { serviceConformance } from '@robustmq/conformance';
import { GenericContainer, Wait } from 'testcontainers';
import engine from '../src/index.ts';

const PORT = 6379;

const container = await new GenericContainer(process.env.VALKEY_IMAGE ?? 'valkey/valkey:9')
  .withCommand('valkey-server --protected-mode no --appendonly yes --appendfsync always'.split(' '))
  .withExposedPorts(PORT)
  .withWaitStrategy(Wait.forSuccessfulCommand('valkey-cli -e ping'))
  .start();
after(() => container.stop());

serviceConformance({
  describe,
  it,
  engine,
  service: () => ({ host: container.getHost(), port: container.getMappedPort(PORT) }),
  restartService: () => container.restart({ timeout: 0 }),
  settings: ({ host, port, world }) => ({ host, port, prefix: world }),
  module: import.meta.resolve('../src/index.ts'),
});
