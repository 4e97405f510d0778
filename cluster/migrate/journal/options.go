package journal

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"
)

// Names of the header options that describe a run over a directory.
const (
	OptionGlob    = "glob"
	OptionContext = "context"
)

// IsDirRun reports whether a header belongs to a run over a directory.
func IsDirRun(h Header) bool { return h.Options[OptionGlob] != "" }

// OptionFormat is the name of the header option for the input's format.
const OptionFormat = "format"

// OptionShard is the name of the header option for the run's shard.
const OptionShard = "shard"

// IsTableRun reports whether a header belongs to a run over a table.
func IsTableRun(h Header) bool { return h.Options["table"] != "" }

// IsProgramRun reports whether a header belongs to a run that passed its rows to a program.
func IsProgramRun(h Header) bool {
	return strings.HasPrefix(h.Input, "exec ") && h.Output == "" && !IsDirRun(h) && !IsTableRun(h)
}

// RedactValues encodes NAME=VALUE pairs, or bare names, as a header option. It replaces each value with a hash, because
// an encryption context may be confidential and a journal only needs to detect a change.
func RedactValues(texts []string) string {
	hidden := make([]string, len(texts))
	for i, text := range texts {
		name, _, has := strings.Cut(text, "=")
		hidden[i] = name
		if has {
			sum := sha256.Sum256([]byte(text))
			hidden[i] += "=sha256:" + hex.EncodeToString(sum[:8])
		}
	}
	slices.Sort(hidden) // the order is irrelevant
	return strings.Join(hidden, "; ")
}
