/** The annotations of a topic that does not have the MQTT name of the same spelling. */
export const NO_MQTT_NAME = { 'mqtt.leaves-name': 'all' } as const;
