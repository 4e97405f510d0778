// Package setup implements the commands that turn a host into a node: init, join, start, backup restore and recover.
// Each has a type (bootstrapper, joiner, starter, restorer, recoverer) that embeds host, which holds the common flags
// and steps. Package install writes the files and manages the systemd unit.
//
// Every command can be killed at any point and resumed by running it again with the same flags. Private keys are
// created once, in a staging directory, before any other node learns of them. The configuration is written last;
// after that only starting the node remains. Existing data and keys are never deleted.
//
// The package must not import other commands.
package setup
