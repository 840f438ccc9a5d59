import { startAzurite } from '../../../../test/support/servers/azurite.ts';
import { runConformanceOn } from './conform.ts';

runConformanceOn(startAzurite);
