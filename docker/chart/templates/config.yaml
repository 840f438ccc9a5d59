apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "robustmq.metadata" (list . "config" "") | nindent 2 }}
data:
  robust.yaml: {{ .Values.config | default "{}\n" | toJson }}
