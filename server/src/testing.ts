/** A real broker for tests. This entry point imports only Node's own modules, so it also loads on Node 20. */

export { type BrokerOptions, type StartedBroker, startBroker, type TestBroker } from './testing/start-broker.ts';
