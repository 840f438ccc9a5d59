{{- if .Values.disruptionBudget.enabled }}
{{- range list "member" "broker" }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "robustmq.metadata" (list $ . (printf "-%ss" .)) | nindent 2 }}
spec:
  maxUnavailable: 1
  # a member that is not ready may still be needed for a majority
  unhealthyPodEvictionPolicy: {{ ternary "IfHealthyBudget" "AlwaysAllow" (eq . "member") }}
  selector:
    matchLabels:
      {{- include "robustmq.selector" (list $ .) | nindent 6 }}
{{- end }}
{{- end }}
