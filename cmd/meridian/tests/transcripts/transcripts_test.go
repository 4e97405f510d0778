// Package transcripts runs commands against real servers, all in the test's process, and compares everything that they
// do with a transcript: their requests with all parameters, their output, the order of both, and the exit code.
//
// Each file in testdata is a transcript. After an intended change, record them again and review the difference:
//
//	go test ./cmd/meridian/tests/transcripts -run TestTranscripts -update
//
// The first character of a line gives its meaning:
//
//	# a comment
//	$ a command, whose events follow in indented lines
//	+ a command that must succeed, and whose events are not compared
//	& a command that runs a node until "kill"; its events are the lines of its result
//
// An event is a request other than a read ("cn-local-1 <- ACTION"), a line of stdout ("|") or stderr ("!"), or an exit
// code other than 0. Each random id becomes a variable, such as $ID1, which later commands can use.
//
// A command may start with NAME=VALUE, or with "as FILE" for the access key in a settings file. The method builtin
// describes the commands other than meridian. A command may end with:
//
//	< FILE, > FILE   as in a shell
//	>&-              writing to stdout fails
//	=> NAME          $NAME stands for the output from now on
//	| sort           the order of the events is random
//	| grep PATTERN   only the matching events are compared
package transcripts

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/internal/cli/process"
	"meridian/cmd/meridian/internal/command"
	"meridian/cmd/meridian/tests/resultschema"
	"meridian/store/storetest/memdir"
	"meridian/store/storetest/tier"
)

var update = flag.Bool("update", false, "record the transcripts again")

func TestMain(m *testing.M) {
	syscall.Umask(0o077) // as in the binary
	// Commands add days in local time, where a change to or from daylight saving time would shift a result by an hour.
	time.Local = time.UTC
	os.Exit(m.Run())
}

// The commands of each transcript must cause exactly the events that are recorded in it.
func TestTranscripts(t *testing.T) {
	tier.Slow(t)
	paths, err := filepath.Glob(filepath.Join("testdata", "*.txt"))
	check(t, err)
	if len(paths) == 0 {
		t.Fatal("testdata has no transcripts")
	}
	for _, path := range paths {
		t.Run(strings.TrimSuffix(filepath.Base(path), ".txt"), func(t *testing.T) {
			path, err := filepath.Abs(path)
			check(t, err)
			want, err := os.ReadFile(path)
			check(t, err)
			got := newShell(t).play(string(want))
			if *update {
				check(t, os.WriteFile(path, []byte(got), 0o644))
			} else if diff := cmp.Diff(strings.Split(string(want), "\n"), strings.Split(got, "\n")); diff != "" {
				t.Errorf("the events differ from %s (-want +got):\n%s", path, diff)
			}
		})
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// shell runs the commands of one transcript, in a directory of its own.
type shell struct {
	t       *testing.T
	events  eventLog
	names   *names
	regions map[string]*region
	nodes   []func() // stop the commands that run in the background
}

func newShell(t *testing.T) *shell {
	home := clitest.Isolate(t)
	dir := memdir.New(t)
	t.Chdir(dir)
	s := &shell{t: t, names: newNames(t), regions: map[string]*region{}}
	t.Cleanup(s.stopNodes)
	s.names.define("WORK", dir)
	s.names.define("HOME", home)
	s.names.define("VERSION", process.Version())
	return s
}

// play runs the commands of a transcript, and returns the transcript with the events that they have caused.
func (s *shell) play(transcript string) string {
	var out strings.Builder
	for line := range strings.Lines(transcript) {
		if strings.HasPrefix(line, "  ") {
			continue
		}
		out.WriteString(line)
		kind, text, _ := strings.Cut(strings.TrimSpace(line), " ")
		var events []string
		switch kind {
		case "$":
			events, _ = s.run(text)
		case "&":
			events = s.startNode(text)
		case "+":
			if events, code := s.run(text); code != 0 {
				s.t.Fatalf("%s failed:\n%s", text, strings.Join(events, "\n"))
			}
		case "#", "":
		default:
			s.t.Fatalf("the line %q is neither a command nor a comment", line)
		}
		for _, event := range events {
			out.WriteString(formatEvent(event))
		}
	}
	return out.String()
}

var wordPattern = regexp.MustCompile(`'[^']*'|\S+`)

// split returns the words of a command line, without quotes and with the values of variables.
func (s *shell) split(line string) []string {
	words := wordPattern.FindAllString(line, -1)
	for i, word := range words {
		words[i] = s.names.expand(strings.Trim(word, "'"))
	}
	return words
}

// execute runs a command of meridian, and returns its exit code.
func execute(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	root := command.NewRoot()
	root.SetArgs(args)
	root.SetIn(stdin)
	root.SetOut(stdout)
	root.SetErr(stderr)
	return cli.ReportError(stderr, cli.Execute(ctx, root))
}

// streams are the redirections and filters of a command.
type streams struct {
	in       io.Reader
	out      io.Writer
	variable string // gets the output, unless it is empty
	filter   *regexp.Regexp
	isSorted bool
}

// slownessPattern matches the notice that a command prints only if the machine is slow.
var slownessPattern = regexp.MustCompile(`^! .* is not responding, retrying$`)

// run runs a command line, and returns its events and exit code.
func (s *shell) run(line string) (events []string, code int) {
	words, restore := s.setVariables(s.split(line))
	defer restore()
	words, std := s.redirect(words)
	var captured strings.Builder
	if std.variable != "" {
		std.out = &captured
	}
	if words[0] == "meridian" {
		var result strings.Builder
		stdout := std.out
		if resultschema.AsksForJSON(words) { // other commands may need to see that stdout is a file
			stdout = io.MultiWriter(std.out, &result)
		}
		code = execute(s.t.Context(), words[1:], std.in, stdout, s.events.writer("! "))
		if err := resultschema.Check(words[1:], result.String()); err != nil {
			s.t.Error(err)
		}
	} else {
		s.builtin(words[0], words[1:], std.out)
	}
	if file, ok := std.out.(*os.File); ok {
		check(s.t, file.Close())
	}
	if value := strings.TrimSpace(captured.String()); value != "" {
		s.names.define(std.variable, value)
	}
	for _, event := range joinJSON(s.events.take()) {
		event = s.names.replace(event)
		if std.filter.MatchString(event) && !slownessPattern.MatchString(event) {
			events = append(events, event)
		}
	}
	if std.isSorted {
		slices.Sort(events)
	}
	if code != 0 {
		events = append(events, fmt.Sprint("exit ", code))
	}
	return events, code
}

// setVariables applies the assignments at the start of a command, and returns its other words.
func (s *shell) setVariables(words []string) (_ []string, restore func()) {
	var assignments []string
	if words[0] == "as" {
		settings := regexp.MustCompile(`(?m)^ALIBABA_CLOUD_ACCESS_KEY_\w+=.*$`)
		assignments = settings.FindAllString(string(s.read(words[1])), -1)
		words = words[2:]
	}
	for strings.Contains(words[0], "=") {
		assignments = append(assignments, words[0])
		words = words[1:]
	}
	previous := map[string]string{}
	for _, assignment := range assignments {
		name, value, _ := strings.Cut(assignment, "=")
		previous[name] = os.Getenv(name)
		s.t.Setenv(name, value)
	}
	return words, func() {
		for name, value := range previous {
			s.t.Setenv(name, value)
			if value == "" {
				check(s.t, os.Unsetenv(name))
			}
		}
	}
}

// redirect opens the streams that a command names, and returns its other words.
func (s *shell) redirect(words []string) (others []string, std streams) {
	std = streams{in: strings.NewReader(""), out: s.events.writer("| "), filter: regexp.MustCompile("")}
	for i := 0; i < len(words); i++ {
		switch word := words[i]; {
		case word == "<":
			i++
			std.in = strings.NewReader(string(s.read(words[i])))
		case word == ">":
			i++
			check(s.t, os.MkdirAll(filepath.Dir(words[i]), 0o700))
			file, err := os.Create(words[i])
			check(s.t, err)
			std.out = file
		case word == "=>":
			i++
			std.variable = words[i]
		case word == ">&-":
			std.out = closedStream{}
		case word == "|" && words[i+1] == "sort":
			i++
			std.isSorted = true
		case word == "|" && words[i+1] == "grep":
			i += 2
			std.filter = regexp.MustCompile(words[i])
		default:
			others = append(others, word)
		}
	}
	return others, std
}

func (s *shell) read(path string) []byte {
	data, err := os.ReadFile(path)
	check(s.t, err)
	return data
}

type closedStream struct{}

func (closedStream) Write([]byte) (int, error) { return 0, errors.New("the stream is closed") }
