{{/*
The members' command while the value restore is set. Only the first node of meta.addrs can found a cluster, so the
others wait for its restore. It needs the role broker to move the restored records from its disk to the journal.
*/}}
{{- define "robustmq.restore.command" -}}
- bash
- -ec
- |
  if [[ $POD_NAME == *-0 ]]; then
    {{ include "robustmq.expandPodIP" . }}
    export ROBUST_ROLES='[meta, journal, broker]'
    marker=/data/restored-{{ toJson .Values.restore | sha256sum | trunc 8 }}
    if [[ -e $marker ]]; then
      echo "This volume was restored on $(date -r $marker). To restore again, delete the members' volume claims"
    else
      robust-server snapshot restore -c /etc/robustmq/config/robust.yaml {{- range .Values.restore }} {{ squote . }}{{ end }}
      touch $marker
      sync /data
    fi
  fi
  exec robust-server "$@"
- bash
{{- end -}}

{{/* The brokers' listeners, because the first member still owns shards when the first brokers start. */}}
{{- define "robustmq.restore.settings" -}}
{{- $name := include "robustmq.name" . -}}
{{- range $key, $text := include "robustmq.settings.broker" . | fromYaml }}
{{- if hasPrefix "ROBUST_BROKERS__" $key }}
{{ $key }}: {{ replace (printf ".%s-brokers." $name) (printf ".%s-members." $name) $text | quote }}
{{- end }}
{{- end }}
{{- end -}}
