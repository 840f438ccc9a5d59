import { hasWildcard, topicFilterProblem } from '@robustmq/broker-common/internal/topics';
import { RobustError } from '@robustmq/core';
import { FORBIDDEN_CHARACTERS } from '../codec/byte-reader.ts';
import type { BridgeSettings, BridgeTopic } from './settings.ts';

type Refuse = (what: string, hint: string) => never;

/** Checks what the schema cannot express. @throws INVALID_ARGUMENT */
export function checkBridges(bridges: readonly BridgeSettings[] = []): void {
  for (const [at, bridge] of bridges.entries()) {
    const refuse: Refuse = (what, hint) => {
      throw new RobustError('INVALID_ARGUMENT', `bridges[${at}]${what}`, { hint });
    };
    checkBridge(bridge, bridges.slice(0, at), refuse);
    for (const [index, topic] of bridge.topics.entries())
      checkTopic(topic, (what, hint) => refuse(`.topics[${index}]${what}`, hint));
  }
}

function checkBridge(bridge: BridgeSettings, earlier: readonly BridgeSettings[], refuse: Refuse): void {
  const { name, address, remoteClientId, remoteUsername, remotePassword, tls } = bridge;
  if (!/^[A-Za-z0-9._-]{1,64}$/.test(name))
    refuse('.name is not a valid name', 'Use 1 to 64 letters, digits, ".", "_" and "-"');
  if (earlier.some((other) => other.name === name))
    refuse(`.name: another bridge is also named ${name}`, 'Give each bridge its own name');
  if (/[@/]/.test(address))
    refuse('.address is not host:port', 'Write it like example.com:1883. Use tls and remoteUsername for the rest');
  if (remoteClientId && earlier.some((other) => other.address === address && other.remoteClientId === remoteClientId))
    refuse('.remoteClientId is also used by another bridge to the same broker', 'Give each bridge its own client id');
  if (FORBIDDEN_CHARACTERS.test(`${remoteClientId ?? ''}${remoteUsername ?? ''}`))
    refuse(' has a control character in remoteClientId or remoteUsername', 'Remove it; MQTT does not allow it');
  if (remotePassword !== undefined && remoteUsername === undefined && bridge.protocolVersion === 'mqttv311')
    refuse(' has a password without a user name, which MQTT 3.1.1 does not allow', 'Set remoteUsername');
  const coversAll = ({ localPrefix, pattern }: BridgeTopic): boolean =>
    ['#', '+', '+/#'].includes(localPrefix + pattern);
  if (bridge.mqttOnly === false && bridge.topics.some(coversAll))
    refuse(
      ".mqttOnly is false, but a wildcard reaches only MQTT's own topics",
      'Remove mqttOnly, and add a pattern without a wildcard for each other topic',
    );
  if ((tls?.certificate === undefined) !== (tls?.key === undefined))
    refuse('.tls has only one of certificate and key', 'Set both for a client certificate, or neither');
}

function checkTopic({ pattern, direction, localPrefix, remotePrefix }: BridgeTopic, refuse: Refuse): void {
  if (/\s(in|out|both)(\s|$)/.test(pattern))
    refuse(".pattern looks like a whole line of mosquitto's", 'Write { pattern: "sensors/#", direction: both }');
  if (pattern === '' && (localPrefix === '' || remotePrefix === ''))
    refuse('.pattern is empty', 'Use a topic filter such as sensors/#, or set both prefixes to rename one topic');
  for (const [setting, prefix] of Object.entries({ localPrefix, remotePrefix })) {
    if (hasWildcard(prefix)) refuse(`.${setting} contains a wildcard`, 'Use + and # only in the pattern');
    const filter = prefix + pattern;
    const problem = FORBIDDEN_CHARACTERS.test(filter) ? 'has a control character' : topicFilterProblem(filter);
    if (problem !== undefined)
      refuse(`: the filter ${JSON.stringify(filter)} ${problem}`, 'Write it like sensors/#, and end a prefix with /');
    if (/^\$(share|queue)\//.test(filter))
      refuse(' is a shared subscription', 'Use a plain filter; only one node of a cluster runs the bridge');
  }
  if (direction !== 'out' && /^\$SYS(\/|$)/.test(localPrefix + pattern))
    refuse(' would publish to $SYS on this broker', 'Add a localPrefix, such as remote/');
}
