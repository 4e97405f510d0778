// Package clusterpb holds the messages that the nodes of one region exchange
// over the cluster listener, in addition to Raft's own traffic. The sender of a call is
// always the identity of its certificate, never a field.
//
// It is generated and imports nothing of the project. Old and new builds talk to each
// other during an upgrade, so a new field may be missing.
package clusterpb

//go:generate protoc --go_out=../../.. --go_opt=module=meridian --go-grpc_out=../../.. --go-grpc_opt=module=meridian -I ../../.. cluster/membership/clusterpb/internode.proto
