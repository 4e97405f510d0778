// Package durable writes files so that they survive a power loss. That requires syncing first the file's content and
// then the directory that contains its name.
//
// The package imports no other package of the project, so any package that writes files can use it.
package durable
