import { asOneEngine, inThisProcess } from './ensemble.ts';

/** The node under test holds no replica; three other nodes do. */
export default asOneEngine('journal-of-broker', inThisProcess, [{ roles: ['broker'] }, {}, {}, {}]);
