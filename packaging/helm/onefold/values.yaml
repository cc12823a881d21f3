image:
  # Built from packaging/Containerfile, and pushed to where the nodes can pull it.
  repository: onefold
  # The chart's appVersion when empty.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# It can be raised at any time. Before it is lowered, run `onefold node remove` for the last pods.
replicas: 3

tls:
  # Without it nothing is encrypted, and whoever reaches a pod is an administrator.
  enabled: true
  # A Secret with an RSA key under `authority.key`; whoever has that key can get into the cluster. When
  # empty, `helm install` draws one. Tools that only render the chart (Argo CD, `helm template`) would
  # draw another each time, so give them one.
  existingSecret: ""
  # Further names for the nodes' certificates, such as an ingress's.
  names: []

# A Secret with a key of `openssl rand -hex 32` under `data.key`: it encrypts the volumes.
atRestSecret: ""

persistence:
  size: 50Gi
  # The cluster's default when empty.
  storageClass: ""

# Containers may seldom make namespaces, so with `strict` the commands of jobs are refused, while
# built-in jobs run. With `off` they run, and can read the node's data and keys.
jobSandbox: strict

# Further flags of `onefold start`, such as --etcd-watch-progress-notify-interval=5s.
extraArgs: []
extraEnv: []

# "[::]" where pods have IPv6 addresses.
listenHost: 0.0.0.0
clusterDomain: cluster.local

service:
  type: ClusterIP
  annotations: {}
  # Ports of keyspaces and services, such as {name: team-a, port: 2500}.
  extraPorts: []

resources:
  requests:
    cpu: "1"
    memory: 2Gi

# Whether pods must be on different machines. Otherwise that is only preferred.
onePerMachine: false
nodeSelector: {}
tolerations: []
podAnnotations: {}
