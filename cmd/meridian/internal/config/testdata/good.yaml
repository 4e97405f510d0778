node:   { id: hz-1, data: data }
region: { id: cn-hangzhou-self, account: "1234567890" }
listen:
  api:     { address: ":9410", tls: { cert: tls/api.crt, key: tls/api.key } }
  http:    { address: "127.0.0.1:9413" }
  cluster: { address: ":9411", advertise: "hz-1.internal:9411", tls: { cert: tls/node.crt, key: tls/node.key, ca: tls/ca.crt } }
  names: [kms.internal]
bootstrap:
  voters:
    - { id: hz-1, address: "hz-1.internal:9411" }
    - { id: hz-2, address: "hz-2.internal:9411" }
    - { id: hz-3, address: "hz-3.internal:9411" }
access: { root: { id: LTAIroot, secret: file://root.secret } }
seal:   { path: root.key }
limits: { keys: 500, plaintext: 6144 }
peers:
  - { region: cn-shanghai-self }
log: { level: warn }
shutdown: { grace: 1m30s }
disk: { min_free: 1GiB }
cluster: { dial: { hz-2: 127.0.0.1:7411 } }
