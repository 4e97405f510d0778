// Package dev runs regions on this machine for development. `meridian dev` keeps them running and announces them to the
// other commands. `meridian demo` runs a scripted scenario on them and checks each step.
//
// The servers are processes of this same program, which package devregion configures, starts and stops. This package
// therefore knows nothing about a server's internals. Only package command imports it.
package dev
