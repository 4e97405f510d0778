// Package cliout prints the results of commands as a table, JSON, JSON Lines or YAML, and formats numbers and times
// for messages.
//
// A [Printer] writes results to stdout and everything else to stderr, so that a program can parse stdout. Text from a
// server or a file must pass through [Printable] before it reaches a terminal.
package cliout
