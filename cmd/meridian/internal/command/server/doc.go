// Package server implements the commands `meridian server`, `meridian config` and `meridian health`. It holds their
// flags and output; package daemon runs the node.
package server
