package peers

import "regexp"

// nodeIDPattern matches 1 to 64 letters, digits, '.', '_' and '-', starting with a letter or digit.
var nodeIDPattern = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$`)

// ValidNodeID reports whether id may name a node.
func ValidNodeID(id string) bool { return nodeIDPattern.MatchString(id) }
