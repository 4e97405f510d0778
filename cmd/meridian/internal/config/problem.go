package config

import "strings"

// Problem is one mistake in a configuration.
type Problem struct {
	Where string // meridian.yaml:14, MERIDIAN_LOG__LEVEL or --set log.level; may be empty
	Text  string
}

func (p Problem) String() string {
	if p.Where == "" {
		return p.Text
	}
	return p.Where + ": " + p.Text
}

// Problems is an error that lists all mistakes in a configuration, one per line.
type Problems []Problem

func (p Problems) Error() string {
	lines := make([]string, len(p))
	for i := range p {
		lines[i] = p[i].String()
	}
	return strings.Join(lines, "\n")
}
