{{- $external := .Values.kafka.external -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "robustmq.metadata" (list . "broker" "-brokers") | nindent 2 }}
spec:
  {{- if not .Values.brokers.autoscaling.enabled }}
  replicas: {{ .Values.brokers.replicas }}
  {{- end }}
  strategy:
    type: RollingUpdate
    {{- if and $external.enabled $external.hostPort }}
    # an additional pod might find no machine on which the port is free
    rollingUpdate: { maxSurge: 0, maxUnavailable: 1 }
    {{- else }}
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 }
    {{- end }}
  selector:
    matchLabels:
      {{- include "robustmq.selector" (list . "broker") | nindent 6 }}
  template:
    {{- include "robustmq.pod" (list . "broker") | nindent 4 }}
