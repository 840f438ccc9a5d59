import { describe } from 'vitest';
import { AZURITE_IMAGE, startAzuriteContainer } from '../../../../test/support/servers/azurite-container.ts';
import { publishedOrBuilt } from '../../../../test/support/servers/docker-images.ts';
import { runConformanceOn } from '../native/conform.ts';

const image = await publishedOrBuilt(AZURITE_IMAGE, 'azurite');

describe(image, () => runConformanceOn(() => startAzuriteContainer(image), true));
