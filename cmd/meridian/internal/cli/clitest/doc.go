// Package clitest has helpers for tests of the command line: an isolated user environment, polling with a timeout, and
// Base64 inputs. It imports no other package of the project, so the tests of every command can use it.
package clitest
