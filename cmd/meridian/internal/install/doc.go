// Package install puts a node on a host: it writes the node's keys, certificates and secrets (Files), archives the
// data of a node that is being replaced, and manages the node's systemd unit (Unit). It has no flags and prints
// nothing.
//
// Every operation can be repeated after a crash. Files are replaced atomically, and a key or data directory that is
// in the way is kept under another name, never deleted.
package install
