{{- /* No clients are served until restore is unset, so it cannot be forgotten and repeat when a volume is lost. */ -}}
{{- if not .Values.restore -}}
{{- $external := .Values.kafka.external -}}
{{- $hasStableNames := eq (include "robustmq.brokers.kind" .) "StatefulSet" -}}
apiVersion: apps/v1
{{- if $hasStableNames }}
# Brokers keep no state, but need stable names: Java clients before Kafka 4.0 never return to the bootstrap address.
kind: StatefulSet
{{- else }}
kind: Deployment
{{- end }}
metadata:
  {{- include "robustmq.metadata" (list . "broker" "-brokers") | nindent 2 }}
spec:
  {{- if not .Values.brokers.autoscaling.enabled }}
  replicas: {{ .Values.brokers.replicas }}
  {{- end }}
  {{- if $hasStableNames }}
  serviceName: {{ printf "%s-brokers" (include "robustmq.name" .) | quote }}
  podManagementPolicy: Parallel
  {{- /* `helm upgrade --reuse-values` does not add the defaults of a newer chart */}}
  minReadySeconds: {{ dig "minReadySeconds" 30 .Values.brokers }}
  {{- else }}
  strategy:
    type: RollingUpdate
    {{- if and $external.enabled $external.hostPort }}
    # an additional pod might find no machine on which the port is free
    rollingUpdate: { maxSurge: 0, maxUnavailable: 1 }
    {{- else }}
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 }
    {{- end }}
  {{- end }}
  selector:
    matchLabels:
      {{- include "robustmq.selector" (list . "broker") | nindent 6 }}
  template:
    {{- include "robustmq.pod" (list . "broker") | nindent 4 }}
{{- end }}
