import { describe } from 'vitest';
import { AZURITE_IMAGE, startAzuriteContainer } from '../../../../test/support/servers/azurite-container.ts';
import { isImageAvailable } from '../../../../test/support/servers/docker-images.ts';
import { runConformanceOn } from '../native/conform.ts';

// unlike the other servers, Azurite has no locally built image
describe.runIf(await isImageAvailable(AZURITE_IMAGE))(AZURITE_IMAGE, () =>
  runConformanceOn(startAzuriteContainer, true),
);
