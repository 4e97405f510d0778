// Package clitest is what tests of the command line share: a user of their own, and
// patience. It imports nothing of the project, so that every package of verbs can use it.
package clitest
