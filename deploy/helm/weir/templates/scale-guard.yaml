{{- if .Values.broker.scaleGuard }}
{{- $brokers := include "weir.name" (list . "broker") }}
{{- $name := printf "%s.%s.weir" $brokers .Release.Namespace }}
# Refuses to remove brokers behind Helm's back. An upgrade lowers the annotation weir/brokers together with the replicas, after
# its hook has retired them. The subresource scale has no annotations.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}
  labels:
    {{- include "weir.labels" (list . "broker") | nindent 4 }}
spec:
  matchConstraints:
    namespaceSelector:
      matchLabels: {kubernetes.io/metadata.name: {{ quote .Release.Namespace }}}
    resourceRules:
      - apiGroups: [apps]
        apiVersions: [v1]
        operations: [UPDATE]
        resources: [statefulsets, statefulsets/scale]
        resourceNames: [{{ $brokers }}]
  validations:
    - expression: >-
        object.spec.?replicas.orValue(0) >= oldObject.spec.?replicas.orValue(0) ||
        object.metadata.?annotations[?'weir/brokers'].orValue('') == string(object.spec.?replicas.orValue(0))
      message: brokers must be retired before they are removed; lower broker.replicas with helm upgrade, which does that
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}
  labels:
    {{- include "weir.labels" (list . "broker") | nindent 4 }}
spec:
  policyName: {{ $name }}
  validationActions: [Deny]
{{- end }}
