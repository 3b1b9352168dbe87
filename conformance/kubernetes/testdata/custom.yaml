image: weir
imagePullSecrets: [{name: registry-login}]
security: {generateCertificates: false, generateLogins: false}
defaults:
  storageClass: fast
  nodeSelector: {pool: data}
  tolerations: [{key: data, operator: Exists}]
  podLabels: {team: data}
  podAnnotations: {prometheus.io/scrape: "false"}
broker:
  replicas: 1
  upgradeHook: false
  scaleGuard: false
  config: {super.users: "User:ann", log.retention.bytes: 10000000000}
  topologySpreadConstraints: [{maxSkew: 1, topologyKey: topology.kubernetes.io/zone, whenUnsatisfiable: DoNotSchedule}]
  affinity:
    nodeAffinity:
      requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchExpressions: [{key: ssd, operator: Exists}]}]}
connect:
  enabled: true
  env: [{name: GOGC, value: "100"}]
  volumes: [{name: extra, configMap: {name: extra}}]
  volumeMounts: [{name: extra, mountPath: /etc/extra}]
console: {enabled: true, hosts: [console.example.com], args: [--read-only]}
backup:
  enabled: true
  location: s3://backups/weir
  envFrom: [{secretRef: {name: aws}}]
apps:
  shop: {image: shop, args: [-verbose]}
  paused: {image: paused, replicas: 0}
