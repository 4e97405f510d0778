//go:build measure

// Package measure holds the benchmarks, floods and large runs that use real server processes.
// In docs/reference, performance.md and vault.md describe the method and give the results.
//
// The table lists the figures that each benchmark measures. A figure that is worse than its limit is a defect. The goal
// is the value that tuning aims for. "A ÷ B" is the CPU time of A divided by that of B, unless the row names another
// quantity.
//
//	benchmark          figure                                                   limit     goal
//	Calls              small call ÷ baseline                                    1.4       1.25
//	                   call with 4,096 bytes ÷ baseline                         1.4       1.2
//	RegionTrail        with the audit log ÷ without                             1.25      1.12
//	AWS                AWS API ÷ native call                                    1.2
//	OtherBuild         native call ÷ the same in the build of -other.binary     1.02
//	*CPUOtherBuild     write, and snapshot, at 100,000 keys ÷ that build        1.05
//	SnapshotOtherBuild rise of the p99 during a snapshot ÷ that build           1.2
//	NewConnections     call on a new TLS connection ÷ bare TLS server           1.2
//	Fleet              clients that time out and retry ÷ patient clients        2
//	KeyList            command ÷ node                                           2
//	ClientBatches      Go client ÷ node                                         1.2
//	Shipping           node with 20,000 files ÷ with 40                         1.5
//	                   command and node ÷ serving the call                      0.5
//	Sessions           cached session ÷ access key                              1.1
//	Vault              items of a batch per CPU second ÷ Vault                  8         12
//	                   the same with a context per item                         5         8
//	                   the same for one caller that reconnects                  6         9
//	VaultSigning       call ÷ (primitive + Encrypt)                             1.15
//	                   call ÷ Vault                                             1
//	VaultSites         latency of a far call ÷ a near call                                1.1
//	                   latency of Vault's far call ÷ Meridian's                           100
//	                   revocation ÷ round trip to the farthest site                       2
//	RegionReads        three nodes ÷ one node                                   1.2       1.1
//	RegionWrites       writes per second ÷ bare Raft                            0.6       0.8
//	                   latency of a single write ÷ bare Raft                    1.5       1.2
//	RegionIdle         share of a core                                          4%        2%
//	Million            added to the startup                                     0.3 s     0.1 s
//	                   memory of the node and of the backup commands            150 MB    100 MB
//	                   disk                                                     1.3 GiB   1 GiB
//	                   p99 during a snapshot, backup or rotation ÷ normal       3         1.5
//	                   added to the longest write by snapshots                  100 ms    20 ms
//	Administration     policy attach of one key, and search ÷ at 100,000 keys   2
//	                   size of a swollen file's snapshot                        2 backups + 20 MB
//	Tenants            share of a core at one new key a second                  10%
//	                   Encrypt and CreateKey ÷ the same at 10,000 keys          1.5
//	                   policy put ÷ a scan of all keys                          3
//	                   memory of key list, and of a node                        60 MB, 500 MB
//	                   pair, takeover and rejoin ÷ with a tenth of the keys     15
//	                   handover ÷ with a tenth of the keys                      12
//	                   handover ÷ (takeover + rejoin)                           0.25
//	                   time for 100,000 rotations that are due                            15 min
//	RegionMigrate      native rows per CPU second                               60,000    120,000
//	                   standard rows ÷ bare RSA decryptions                     0.85      0.95
//	                   client memory                                            200 MiB
//	ReplicaCalls       replica ÷ ordinary key                                   1.02
//	ReplicaDisable     time ÷ (two local writes + two round trips)              1
//	ReplicaKeys        time and idle share of a core, per 10,000 keys           60 s, 1%
//	PairCalls          paired region ÷ unpaired region                          1.02
//	PairWrites         time ÷ (three local writes + two round trips)            1
//	                   requests and further commands while the partner is away  0
//	PairKeys, PairIdle time and idle share of a core, per 10,000 keys           60 s, 1%
//	SilentRegion       added to a command and to a client's first call          2 s
//	Console            page at 10,000 keys ÷ at 1,000 keys                      2
//	                   the same for a search and for the audit page             10
//	TestFlood…         resident memory, and failed calls of others              400 MB, 0
//
// The benchmarks that compare with another build need TMPDIR on a disk, because a snapshot is verified from the device:
//
//	go test -tags measure -run '^$' -bench OtherBuild -benchtime 1x -timeout 90m . -other.binary OLD_BINARY
//
// Benchmarks in other packages measure parts of a call. Policies may add 5% to its CPU, and the lease check 3%. A small
// call may allocate 12 times outside net/http, with a goal of 6, and policies and auditing may add no allocation.
//
//	go test -run '^$' -bench Policies -benchtime 1500x ./cluster/api/tests/users
//	go test -run '^$' -bench . -benchmem ./crypto ./store ./cluster/node ./cluster/api/...
package measure
