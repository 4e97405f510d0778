package transcripts

import (
	"fmt"
	"io"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"
)

// eventLog collects the requests and the output of a command in the order in which they happen.
type eventLog struct {
	mu     sync.Mutex
	events []string
	open   string // the prefix of the last event, if its line is incomplete
}

func (l *eventLog) add(event string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.events = append(l.events, event)
	l.open = ""
}

// take returns the events, and empties the log.
func (l *eventLog) take() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	events := l.events
	l.events = nil
	l.open = ""
	return events
}

// writer returns a stream whose lines become events that start with prefix.
func (l *eventLog) writer(prefix string) io.Writer { return lineWriter{l, prefix} }

type lineWriter struct {
	log    *eventLog
	prefix string
}

func (w lineWriter) Write(data []byte) (int, error) {
	l := w.log
	l.mu.Lock()
	defer l.mu.Unlock()
	for line := range strings.Lines(string(data)) {
		if l.open != w.prefix {
			l.events = append(l.events, w.prefix)
		}
		text, isComplete := strings.CutSuffix(line, "\n")
		l.events[len(l.events)-1] += text
		l.open = w.prefix
		if isComplete {
			l.open = ""
		}
	}
	return len(data), nil
}

// names replaces the parts of an event that differ between runs.
type names struct {
	t         *testing.T
	defined   []string          // pairs of a value and its variable, for strings.NewReplacer
	values    map[string]string // by variable
	variables map[string]string // by value
	counts    map[string]int    // of the variables, by prefix
}

func newNames(t *testing.T) *names {
	return &names{t: t, values: map[string]string{}, variables: map[string]string{}, counts: map[string]int{}}
}

// define makes $name stand for a value, in commands and in events.
func (n *names) define(name, value string) {
	n.values["$"+name] = value
	n.defined = append(n.defined, value, "$"+name)
}

var variablePattern = regexp.MustCompile(`\$[A-Z]+\d*`)

// expand replaces the variables in a word of a command with their values.
func (n *names) expand(word string) string {
	return variablePattern.ReplaceAllStringFunc(word, func(variable string) string {
		if n.values[variable] == "" {
			n.t.Fatalf("%s is not defined", variable)
		}
		return n.values[variable]
	})
}

const uuid = `[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`

// idPatterns match the ids that get a variable each, so that a transcript shows which of them are equal.
var idPatterns = []struct {
	prefix  string
	pattern *regexp.Regexp
}{
	{"ID", regexp.MustCompile(uuid)},
	{"AK", regexp.MustCompile(`\bMRD[A-Z2-7]{21}\b`)},
}

// placeholders replace, in this order, the values that a transcript does not compare.
var placeholders = []struct {
	pattern *regexp.Regexp
	text    string
}{
	{regexp.MustCompile(`-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----`), "<certificate>"},
	{regexp.MustCompile(`(?i)(request[_ ]?id"?[:= ]+"?|request |explain |ClientToken=)[0-9a-f-]{32,36}`), "$1<random>"},
	{regexp.MustCompile(`(index"?:? +)[1-9]\d*`), "$1<number>"},
	{
		regexp.MustCompile(`"request_id": "<random>", "region": "([\w-]+)", "node": "[\w-]+", "index": <number>`),
		"<from $1>",
	},
	{regexp.MustCompile(`\b[0-9a-f]{8}…`), "<short id>"},
	// These numbers come before the user ids, because a measured fraction can have as many digits as a user id.
	{
		regexp.MustCompile(`(Generation=|"(seconds|paused_ns|bytes|term|applied|lag|answered_ms)": ?)[\d.e-]+`),
		"$1<number>",
	},
	{regexp.MustCompile(`\b\d{16,19}\b`), "<user id>"},
	{regexp.MustCompile(`127\.0\.0\.1:\d+`), "<address>"},
	{regexp.MustCompile(` \d\d:\d\d:\d\d`), " <time>"},
	{regexp.MustCompile(`\b[\d.]+ s\b`), "<seconds>"},
	{regexp.MustCompile(`\b\d+ min ago\b`), "<seconds> ago"}, // on a slow machine
	{regexp.MustCompile(`\d+ bytes\b`), "<number> bytes"},
	{regexp.MustCompile(`Plaintext=[\w+/]{22}==`), "Plaintext=<data>"},
	{regexp.MustCompile(`(sha256:|secret |\()[0-9a-f]{12}\b`), "$1<random>"},
	{regexp.MustCompile(`\.[0-9a-f]{8}\.[0-9a-z]{8}/`), ".<audit chain>/"},
	{regexp.MustCompile(`1-\d+( +\S+Z) +\d+ +\d+ `), "<records>$1  <proved>  <covered> "},
	{regexp.MustCompile(`\d+ records`), "<number> records"},
	{regexp.MustCompile(`STS\.\w+`), "STS.<random>"},
}

var (
	timePattern    = regexp.MustCompile(`\d{4}-\d\d-\d\d(T\d\d:\d\d:\d\d(\.\d+)?Z)?|Unix=\d{10}`)
	dataPattern    = regexp.MustCompile(`\$?[\w+/-]{30,}=*`)
	paddingPattern = regexp.MustCompile(`(\S)  +`)
	// wordsPattern matches long names and paths, which dataPattern cannot tell from Base64.
	wordsPattern = regexp.MustCompile(`^(([A-Z]+_)+[A-Z]+|([A-Z]?[a-z]{2,}|[/_-])+)=?$`)
)

// replace returns an event with variables and placeholders instead of the values that differ between runs.
func (n *names) replace(event string) string {
	event = strings.NewReplacer(n.defined...).Replace(event)
	for _, p := range placeholders {
		event = p.pattern.ReplaceAllString(event, p.text)
	}
	for _, id := range idPatterns {
		event = id.pattern.ReplaceAllStringFunc(event, func(value string) string { return n.variable(id.prefix, value) })
	}
	event = timePattern.ReplaceAllStringFunc(event, relativeTime)
	event = dataPattern.ReplaceAllStringFunc(event, func(text string) string {
		if strings.HasPrefix(text, "$") || wordsPattern.MatchString(text) {
			return text
		}
		return "<data>"
	})
	return strings.TrimSpace(paddingPattern.ReplaceAllString(event, "$1  "))
}

// variable returns the variable of an id, and defines it if the id is new.
func (n *names) variable(prefix, value string) string {
	if n.variables[value] == "" {
		n.counts[prefix]++
		n.variables[value] = fmt.Sprint("$", prefix, n.counts[prefix])
		n.values[n.variables[value]] = value
	}
	return n.variables[value]
}

// relativeTime replaces a time with its distance from now in whole hours, and a date with a placeholder.
func relativeTime(text string) string {
	at, err := time.Parse(time.RFC3339, text)
	if seconds, isUnix := strings.CutPrefix(text, "Unix="); isUnix {
		since1970, _ := time.ParseDuration(seconds + "s") // timePattern has matched digits
		return "Unix=" + relativeTime(time.Unix(0, 0).Add(since1970).Format(time.RFC3339))
	}
	if err != nil {
		return "<date>"
	}
	if hours := time.Until(at).Round(time.Hour).Hours(); hours != 0 {
		return fmt.Sprintf("<now%+.0fh>", hours)
	}
	return "<now>"
}

// joinJSON joins the lines of each indented JSON object on stdout into one event.
func joinJSON(events []string) (joined []string) {
	isInObject := false
	for _, event := range events {
		if text, isOutput := strings.CutPrefix(event, "| "); isInObject && isOutput {
			joined[len(joined)-1] += " " + strings.TrimSpace(text)
			isInObject = text != "}"
			continue
		}
		joined = append(joined, event)
		isInObject = event == "| {"
	}
	return joined
}

// formatEvent returns an event as indented lines of at most 120 characters.
func formatEvent(event string) string {
	const width = 120
	var text strings.Builder
	line := []rune("  " + event)
	for len(line) > width {
		end := width
		for i := width / 2; i < width; i++ {
			if line[i] == ' ' || line[i-1] == ',' {
				end = i
			}
		}
		text.WriteString(strings.TrimRight(string(line[:end]), " ") + "\n")
		line = []rune("      " + strings.TrimLeft(string(line[end:]), " "))
	}
	return text.String() + string(line) + "\n"
}
