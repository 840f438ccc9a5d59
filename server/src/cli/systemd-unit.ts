/** @param command the arguments that start a node, with absolute paths */
export function systemdUnit(command: readonly string[]): string {
  return `[Unit]
Description=RobustMQ message broker
Wants=network-online.target
After=network-online.target

[Service]
Type=exec
ExecStart=${command.map(escaped).join(' ')}
ExecReload=kill -HUP $MAINPID
Restart=on-failure
# usage and configuration errors: a restart would fail the same way
RestartPreventExitStatus=2 3
# a dedicated user that can write only to /var/lib/robustmq and /var/cache/robustmq
DynamicUser=yes
StateDirectory=robustmq
CacheDirectory=robustmq
Environment=NODE_COMPILE_CACHE=/var/cache/robustmq
LimitNOFILE=1048576

[Install]
WantedBy=multi-user.target
`;
}

export const SERVICE_DATA = '/var/lib/robustmq';

function escaped(word: string): string {
  const text = word.replaceAll('%', '%%').replaceAll('$', '$$$$').replaceAll('\\', '\\\\');
  return /[\s"';]/.test(text) ? `"${text.replaceAll('"', '\\"')}"` : text;
}
