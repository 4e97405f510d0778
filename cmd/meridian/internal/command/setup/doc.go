// Package setup has init, join, restore and recover, which make a host a node.
//
// Each may be killed at any point and typed again. Keys are made once, in a folder of their own, before anybody hears of them; the
// configuration is written last, and from then on only the start is left. Nothing that was there is deleted.
//
// The nouns: a host is the folder with its flags, a founder, joiner, restorer or recoverer; a joiner sends an application. The package may import
// cli and config, and knows no other verbs.
package setup
