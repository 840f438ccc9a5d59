{{/*
The value of memory.totalBytes for a pod without a memory limit: its request, above which Kubernetes evicts it first.
A default limit would conflict with values that raise only the request. Takes (list $ COMPONENT).
*/}}
{{- define "robustmq.memoryTotal" -}}
{{- $values := (index . 0).Values -}}
{{- $resources := (get $values (printf "%ss" (index . 1))).resources -}}
{{- $memory := (include "robustmq.config" (index . 0) | fromYaml).memory -}}
{{- $isConfigured := hasKey (ternary $memory dict (kindIs "map" $memory)) "totalBytes" -}}
{{- if not (or $isConfigured (dig "limits" "memory" "" $resources)) -}}
  {{- $request := dig "requests" "memory" 0 $resources | toString -}}
  {{- $unit := regexFind "[a-zA-Z]*$" $request -}}
  {{- $factors := dict "" 1 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 0x1p10 "Mi" 0x1p20 "Gi" 0x1p30 "Ti" 0x1p40 -}}
  {{- $bytes := mulf (trimSuffix $unit $request) (dig $unit 0 $factors) -}}
  {{- /* a node does not fit into less than 512 MiB, so a smaller request cannot be meant as its size */ -}}
  {{- if ge $bytes 0x1p29 -}}
    {{ int64 $bytes }}
  {{- end -}}
{{- end -}}
{{- end -}}
