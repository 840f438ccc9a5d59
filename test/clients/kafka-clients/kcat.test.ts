import { CLIENTS } from './clients.ts';
import { defineClientTests } from './promises.ts';

CLIENTS.kcat.forEach(defineClientTests);
