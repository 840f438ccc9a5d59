/** The topic with which `robust-server demo` shows this feature. */
export const DEMO_TOPIC = {
  description: 'is also an Iceberg table',
  settings: { table: { every: '10s', retention: '1d' } },
} as const;
