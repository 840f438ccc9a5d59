import { CLIENTS } from './clients.ts';
import { defineClientTests } from './promises.ts';

CLIENTS.java.forEach(defineClientTests);
