// The first part of `npm run docs`: writes the sections that derive from the source.
import { pages } from './docs.ts';
import { writePages } from './generated-page.ts';
import { suitesPage } from './suites.ts';

writePages([...(await pages()), suitesPage()]);
