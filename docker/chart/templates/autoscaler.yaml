{{- with .Values.brokers.autoscaling }}
{{- if .enabled }}
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  {{- include "robustmq.metadata" (list $ "broker" "-brokers") | nindent 2 }}
spec:
  scaleTargetRef:
    apiVersion: apps/v1
    kind: {{ include "robustmq.brokers.kind" $ }}
    name: {{ printf "%s-brokers" (include "robustmq.name" $) | quote }}
  minReplicas: {{ .minReplicas }}
  maxReplicas: {{ .maxReplicas }}
  metrics:
    - type: Resource
      resource:
        name: cpu
        target: { type: Utilization, averageUtilization: {{ .targetCpuUtilization }} }
  behavior:
    # each broker that stops moves its shards and disconnects its clients
    scaleDown:
      policies: [{ type: Pods, value: 1, periodSeconds: 60 }]
{{- end }}
{{- end }}
