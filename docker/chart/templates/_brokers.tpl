{{/* The kind of workload that runs the brokers. By default, an upgrade keeps the kind that is installed. */}}
{{- define "robustmq.brokers.kind" -}}
{{- $name := printf "%s-brokers" (include "robustmq.name" .) -}}
{{- if .Values.brokers.kind -}}
  {{ .Values.brokers.kind }}
{{- else if lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
  StatefulSet
{{- else if lookup "apps/v1" "Deployment" .Release.Namespace $name -}}
  Deployment
{{- else -}}
  StatefulSet
{{- end -}}
{{- end -}}
