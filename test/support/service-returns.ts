/** In the simulations and the chaos runs, service must return this soon after a fault ends, without an operator. */
export const SERVICE_RETURNS_MS = 30_000;
