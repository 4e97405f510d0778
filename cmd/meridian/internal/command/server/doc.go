// Package server implements the commands `meridian server` and `meridian config`. It holds their flags and output;
// package daemon runs the node.
package server
