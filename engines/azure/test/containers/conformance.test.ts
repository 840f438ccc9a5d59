import { describe } from 'vitest';
import { AZURITE_IMAGE, startAzuriteContainer } from '../../../../test/support/servers/azurite-container.ts';
import { testImage } from '../../../../test/support/servers/docker-images.ts';
import { runConformanceOn } from '../native/conform.ts';

const image = await testImage('azurite', AZURITE_IMAGE);

describe(image, () => runConformanceOn(() => startAzuriteContainer(image), true));
