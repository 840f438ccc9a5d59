import { GenericContainer, Wait } from 'testcontainers';
import { AZURITE_ENV, AZURITE_FLAGS, AZURITE_READY, type Azurite } from './azurite.ts';
import { disableReaperIfUnavailable } from './docker-images.ts';

/** Set ROBUST_AZURITE_IMAGE to use another image, such as a mirror's. */
export const AZURITE_IMAGE: string =
  process.env.ROBUST_AZURITE_IMAGE ?? 'mcr.microsoft.com/azure-storage/azurite:3.37.0';
const PORT = 10_000;

export async function startAzuriteContainer(image: string): Promise<Azurite> {
  await disableReaperIfUnavailable();
  const container = await new GenericContainer(image)
    .withEnvironment(AZURITE_ENV)
    .withCommand(['azurite-blob', ...AZURITE_FLAGS, '--blobHost', '0.0.0.0'])
    .withExposedPorts(PORT)
    .withWaitStrategy(Wait.forLogMessage(AZURITE_READY))
    .start();
  return {
    host: container.getHost(),
    port: container.getMappedPort(PORT),
    stop: async () => void (await container.stop({ timeout: 0 })),
  };
}
