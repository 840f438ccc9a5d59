{{- range list "member" "broker" }}
---
# DNS names for single pods. Members must find each other before they are ready, and Kafka clients are sent to a broker
# before Kubernetes has probed it.
apiVersion: v1
kind: Service
metadata:
  {{- include "robustmq.metadata" (list $ . (printf "-%ss" .)) | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "robustmq.selector" (list $ .) | nindent 4 }}
  ports:
    - { name: admin, port: 9644, targetPort: admin }
{{- end }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "robustmq.metadata" (list . "clients" "") | nindent 2 }}
  annotations: {{ toJson .Values.service.annotations }}
spec:
  type: {{ .Values.service.type }}
  selector:
    {{- include "robustmq.selector" (list . "broker") | nindent 4 }}
  ports:
    - { name: admin, port: 9644, targetPort: admin }
    {{- range $name, $port := include "robustmq.clientPorts" . | fromYaml }}
    - { name: {{ $name }}, port: {{ $port }}, targetPort: {{ $name }} }
    {{- end }}
{{- with .Values.kafka.external }}
{{- if .enabled }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "robustmq.metadata" (list $ "clients" "-kafka") | nindent 2 }}
  annotations: {{ toJson .service.annotations }}
spec:
  type: {{ .service.type }}
  selector:
    {{- include "robustmq.selector" (list $ "broker") | nindent 4 }}
  ports:
    - { name: kafka-external, port: {{ .port }}, targetPort: kafka-external }
{{- end }}
{{- end }}
