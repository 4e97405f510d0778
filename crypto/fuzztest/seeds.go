// Package fuzztest loads the seeds of fuzz targets from one file per target, where the go command would need one file
// per seed. It is below crypto so that the tests of every layer may import it.
package fuzztest

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// AddSeeds adds the seeds in testdata/seeds/TARGET.txt to a fuzz target. Each line is one seed: the target's arguments
// as the go command writes them in testdata/fuzz, separated by a comma and a space, and optionally a comment.
//
//	byte('\x02'), []byte("0\x00") // truncated
//
// Call it before f.Add, so that the subtest seed#N runs line N+1.
func AddSeeds(f *testing.F) {
	f.Helper()
	path := filepath.Join("testdata", "seeds", f.Name()+".txt")
	text, err := os.ReadFile(path)
	if err != nil {
		f.Fatal(err)
	}
	for i, line := range strings.Split(strings.TrimSuffix(string(text), "\n"), "\n") {
		seed, err := parseSeed(line)
		if err != nil {
			f.Fatalf("%s:%d: %v", path, i+1, err)
		}
		f.Add(seed...)
	}
}

// argumentPattern matches the type and the literal of an argument, and then a separator or the end of the line.
var argumentPattern = regexp.MustCompile(`^([\[\]\w]+)\(("(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)+'|-?\w+)\)(, | //.*$|$)`)

// parseSeed returns the arguments on one line of a seed file.
func parseSeed(line string) ([]any, error) {
	var seed []any
	for {
		match := argumentPattern.FindStringSubmatch(line)
		if match == nil {
			return nil, fmt.Errorf(`want an argument such as string("text"), got %q`, line)
		}
		typeName, literal, separator := match[1], match[2], match[3]
		value, err := parseArgument(typeName, literal)
		if err != nil {
			return nil, fmt.Errorf("%s(%s): %w", typeName, literal, err)
		}
		seed = append(seed, value)
		if separator != ", " {
			return seed, nil
		}
		line = line[len(match[0]):]
	}
}

// parseArgument converts a Go literal to a value of the named type.
func parseArgument(typeName, literal string) (any, error) {
	switch typeName {
	case "string":
		return strconv.Unquote(literal)
	case "[]byte":
		text, err := strconv.Unquote(literal)
		return []byte(text), err
	case "byte": // The go command writes a byte as the character with that code point.
		char, _, rest, err := strconv.UnquoteChar(literal[1:], '\'')
		if err != nil || rest != "'" || char > 0xff {
			return nil, strconv.ErrSyntax
		}
		return byte(char), nil
	case "int":
		return strconv.Atoi(literal)
	case "bool":
		return strconv.ParseBool(literal)
	}
	return nil, fmt.Errorf("package fuzztest does not support the type %s yet", typeName)
}
