node:
  id: ""                                 # name of this node; unique in the region, and fixed for the life of its data directory
  data: ""                               # directory for the node's state
region:
  id: ""                                 # name of the region, as in ARNs
  account: ""                            # number of the account that owns every key, as in ARNs
listen:
  api:
    address: ":9410"                     # host:port of the API over TLS; empty disables it
    advertise: ""                        # host:port at which clients reach this node's API from outside, such as a published port; defaults to the address
    tls:
      cert: ""                           # PEM certificate chain, leaf first
      key: ""                            # PEM private key
      ca: ""                             # PEM certificate of the CA that clients trust, used by the CLI on this host; updated automatically if the region manages the CA
    proxies: []                          # networks of load balancers, such as 10.0.0.0/24; connections from these networks, and only these, must use the PROXY protocol [must agree]
    prefer_http2: false                  # choose HTTP/2 for clients that also offer HTTP/1.1; they need fewer connections, but can stay with a dead node for minutes
  http:
    address: ""                          # host:port of the API without TLS; empty disables it. Requests can be intercepted, and replayed on another node [must agree]
    proxies: []                          # same as listen.api.proxies, for this listener [must agree]
  cluster:
    address: ":9411"                     # host:port for the other nodes
    advertise: ""                        # host:port at which the other nodes reach this node; defaults to the address
    tls:
      cert: ""                           # PEM certificate of this node, issued by the region's CA
      key: ""                            # PEM private key
      ca: ""                             # PEM certificate of the region's CA
  ops:
    address: "127.0.0.1:9412"            # host:port of /healthz, /readyz, /metrics and /status; empty disables it. It serves no secrets, but keep it on an internal network
  pprof:
    socket: ""                           # Unix socket for Go profiles (pprof); empty disables it
  names: []                              # additional host names that clients use for this node, such as a load balancer's; settings for SDKs get the first [must agree]
bootstrap:
  voters: []                             # the region's initial nodes (id, address), including this one. Use the same list on each node; read only at the first start. Leave empty if init or join created the node
cluster:
  dial: {}                               # map of NODE: host:port, for nodes that this node cannot reach at their advertised address, for example behind a tunnel
  peers: []                              # host[:port] of every node of the region, as --peers of meridian start sets it. A node looks there for members that have moved
  join_secret: ""                        # location of the secret with which hosts join through this node, as --join-secret of meridian start sets it: file://PATH or env://NAME
access:
  root:
    id: ""                               # access key id of the account's root user
    secret: ""                           # location of its secret: file://PATH or env://NAME
    min_signature: v1                    # v1 accepts both signature versions; v3 accepts only the one that signs the host and body, which rejects older clients [must agree]
    previous:
      id: ""                             # access key id that is also accepted during a rotation; may equal access.root.id; empty for none
      secret: ""                         # location of its secret: file://PATH or env://NAME
      min_signature: ""                  # v1 or v3; defaults to access.root.min_signature [must agree]
aws:
  enabled: false                         # also serve the AWS KMS API at listen.api.address; its reads and cryptographic requests can be replayed for five minutes [must agree]
seal:
  type: file                             # the provider that protects the node key on disk: file (only its permissions), transit (Vault or OpenBao) or command
  path: ""                               # the root key file, or another shared key; must have mode 0600 and be outside node.data. The file may be absent once the node has a node key
  node_key: ""                           # the node's own key file, which it writes itself; must be persistent and outside node.data. Defaults to NODE-seal.key beside this file or, if that directory is read-only, beside node.data
  transit:
    address: ""                          # URL of the server, such as https://vault.internal:8200
    mount: transit                       # path of the transit secrets engine
    key: ""                              # name of the transit key
    namespace: ""                        # namespace of the secrets engine; empty for none
    token_file: ""                       # file with the token, read on every use; must have mode 0600. Defaults to transit.token beside this file
    ca_file: ""                          # PEM certificate of the server's CA; defaults to the CAs that the host trusts
  command:
    encrypt: []                          # program and arguments, as a list, that encrypt 32 bytes from standard input to standard output
    decrypt: []                          # program and arguments, as a list, that reverse seal.command.encrypt
limits:
  keys: 10000                            # maximum number of keys in the region [must agree]
  aliases: 20000                         # maximum number of aliases in the region [must agree]
  key_versions: 50000                    # maximum number of key versions in the region, across all keys. At this limit CreateKey fails unless the material is imported; rotation stops earlier [must agree]
  users: 1000                            # maximum number of users in the region [must agree]
  policies: 1500                         # maximum number of custom policies in the region [must agree]
  plaintext: 4096                        # maximum plaintext size for Encrypt in bytes, at most 6144 [must agree]
  nonces_per_key: 20000000               # nonces that this node remembers per user or root access key; further requests are throttled
  connections_per_address: 4096          # maximum API connections from one address
  connections: 0                         # maximum API connections in total, capped by the open file limit; 0 means 10000 or twice connections_per_address, whichever is greater
  request_memory: 96MiB                  # memory for in-flight requests and responses
  version_interval: 168h                 # minimum time between two versions of a key created by CreateKeyVersion; 0s for no minimum [must agree]
  connection_age: ""                     # age at which an API connection ends after a response, give or take a fifth; 0s for never; unset, 10m for HTTP/1.1 and never for HTTP/2
export:
  allow: pinned-peers                    # pinned-peers exports only to trusted regions and to public keys pinned in peers; any exports to any public key that an authorized caller sends [must agree]
  keys: ""                               # on lets this node send key material to the replicas of multi-region keys; unset, it sends only to a paired region; off forbids both [must agree]
peers: []                                # other regions, each with region and, to allow exporting data keys to it, transport_key (sha256:HEX of its public key; separate several with spaces) [must agree]
backups:
  every: 1h                              # interval between backups of the region, which its nodes take in rotation; with 0s, only the list of destroyed keys is written [must agree]
  keep: 48                               # number of backups to keep in the directory [must agree]
  to: ""                                 # directory for backups and the list of destroyed keys, ideally on another machine; init and start set it; empty disables both [must agree]
  max_delay: 1m                          # how long new key material that no partner has confirmed may wait for a backup; at least 1m [must agree]
audit:
  trail: "on"                            # on or off; when off, no audit records are written or removed [must agree]
  dir: ""                                # directory for this node's audit log; defaults to audit in node.data
  sync: checkpoint                       # checkpoint syncs records every few seconds, so a power failure loses the latest ones; always syncs before each response [must agree]
  keep:
    changes: 400d                        # how long to keep records of writes and membership changes, at least 24h [must agree]
    uses: 1GiB                           # disk space for records of reads, key usage and rejected requests, at least 4MiB [must agree]
raft:
  heartbeat_timeout: 500ms               # time without contact after which a follower suspects that its leader has failed; use 500ms within one site, 1s for nodes up to 50ms apart [must agree]
  commit_timeout: 200ms                  # delay after which followers learn of a commit if the original notification was lost
  snapshot_interval: 2m                  # how often to check whether a snapshot is due
  snapshot_threshold: 8192               # number of log entries after which a snapshot is due
  snapshot_max_age: 24h                  # time after which a snapshot is due, if anything has changed
  trailing_logs: 10240                   # log entries kept after a snapshot, so that lagging followers can catch up
  hold: 8s                               # how long a request waits for an election before it is rejected; at most 30s
  state_check: 1m                        # how often a node compares its state with the other nodes', with 25% jitter
disk:
  stall_limit: 10m                       # the process exits if a disk write takes longer; a lower value lets a pause of shared storage stop all nodes
  min_free: 256MiB                       # free space below which writes are rejected
  reserve: 64MiB                         # size of a reserve file that is deleted when the disk is full; backups and snapshots leave as much free; up to 32MiB more are allocated for revocations
  max_state: 0                           # maximum size of the state file; 0 for no limit
memory:
  gogc: 400                              # heap growth in percent between garbage collections; the live heap is small, so a high value is cheap. With values up to 400, a server's heap grows by no more than 64MiB or a quarter
  limit: 0                               # heap size at which the garbage collector works harder; 0 means three quarters of the machine's or cgroup's memory
shutdown:
  grace: 10s                             # time allowed for in-flight requests to finish, and again for the node to transfer leadership and stop
log:
  level: info                            # debug, info, warn or error
  format: json                           # json or text
