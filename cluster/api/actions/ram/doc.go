// Package ram implements the actions of access management: the users, access keys and policies of Alibaba Cloud's RAM
// API, GetCallerIdentity of STS, and Meridian's extensions. The extensions restrict users, copy them to other regions,
// explain rejected requests, preview policy changes, and report who uses a key.
//
// A write replaces a whole user or policy record, on the condition that the record's revision is unchanged; see
// readModifyWrite. Policies are evaluated elsewhere, by package actions and package policy.
package ram
