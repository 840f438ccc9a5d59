/** `--import` this to make a process behave as on a machine with eight cores, where more work leaves the event loop. */
import { syncBuiltinESMExports } from 'node:module';
import os from 'node:os';

os.availableParallelism = () => 8;
syncBuiltinESMExports();
