// Package base groups small utilities that know nothing of keys: waiting, fair shares of a resource, disks and files.
package base
