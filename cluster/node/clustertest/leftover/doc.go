// Package leftover lets tests search the process's heap for secrets that were not wiped.
//
// Only tests import it.
package leftover
