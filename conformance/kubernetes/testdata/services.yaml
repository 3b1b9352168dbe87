connect:
  enabled: true
  secrets: [target]
registry:
  enabled: true
console:
  enabled: true
dlq:
  enabled: true
backup:
  enabled: true
  args: [--interval=5s]
