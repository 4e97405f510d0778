// Package clitest has helpers for tests of the command line: an isolated user environment, and polling with a timeout.
// It imports no other package of the project, so the tests of every command can use it.
package clitest
