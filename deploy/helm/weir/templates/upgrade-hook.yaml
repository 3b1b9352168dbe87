{{- if .Values.broker.upgradeHook }}
{{- $highest := sub .Values.broker.replicas 1 }}
# Helm changes nothing unless this job succeeds. It asks the cluster which brokers there are, so it is also right in a rollback.
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "weir.metadata" (list . "upgrade") | nindent 2 }}
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 1
  template:
    {{- include "weir.pod" (dict
      "root" . "component" "upgrade" "values" (pick .Values.broker "nodeSelector" "tolerations") "identity" "broker" "job" true
      "initArgs" (list "cluster" "retire" (print "--above=" $highest) (print "--throttle=" .Values.broker.retireThrottle) "--yes")
      "args" (list "cluster" "status" "--check")
    ) | nindent 4 }}
{{- end }}
