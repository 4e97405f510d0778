// Package storepb defines the protobuf messages of a region's state: commands, results, records and the snapshot
// trailer. It is generated, except for a few accessors, and imports no other package of the project. Field numbers are
// never reused.
//
// Some stored names differ from the terms of the manual:
//
//	Authority  a certificate authority (CA)
//	Grounds    the preconditions under which a write was authorized
//	KeyShare   a key as it is sent to a replica
//	Order      a global change of a key's state, which GiveOrder makes
//	Parcel     an exported user
//	Roster     the desired membership
//	Seat       a member
//	Transfer   another region that has a copy of a user
package storepb

//go:generate protoc --go_out=../.. --go_opt=module=meridian -I ../.. store/storepb/record.proto store/storepb/command.proto store/storepb/parcel.proto store/storepb/replica.proto store/storepb/keyring.proto store/storepb/pair.proto store/storepb/session.proto
