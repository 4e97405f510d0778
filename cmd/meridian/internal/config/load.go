package config

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"meridian/store/bounded"
	"meridian/store/textfile"
)

// EnvPrefix starts the name of every environment variable that sets a value.
const EnvPrefix = "MERIDIAN_"

// Options says what to read.
type Options struct {
	File    string   // the YAML file; empty: none
	Dir     string   // that relative paths count from without one; empty: the working folder
	Environ []string // as os.Environ answers it
	Set     []string // PATH=VALUE, over everything else
	Ignore  []string // variables with EnvPrefix that are not the server's
}

// Loaded is a configuration and where its values came from.
type Loaded struct {
	Config  Config
	origins map[string]string
	dir     string // that relative paths count from
}

// Origin says where the value at a dotted path came from: "default",
// "meridian.yaml:14", the name of a variable, or "--set".
func (l *Loaded) Origin(path string) string {
	if o, ok := l.origins[path]; ok {
		return o
	}
	return "default"
}

// Load reads all layers and checks the result. The error is Problems with every
// mistake found, or one of reading the file.
func Load(o Options) (*Loaded, error) {
	l := &Loaded{Config: Defaults(), origins: map[string]string{}}
	path, err := filepath.Abs(cmp.Or(o.File, o.Dir))
	if err != nil {
		return nil, err
	}
	dir := path // that relative paths count from
	var layers []*reader
	if o.File != "" {
		text, err := textfile.ReadFileIndented(path, bounded.Settings)
		if err != nil {
			return nil, err
		}
		dir = filepath.Dir(path)
		r := newReader(dir, func(line int) string { return fmt.Sprintf("%s:%d", o.File, line) })
		r.document(text)
		layers = append(layers, r)
	}
	l.dir = dir
	var problems Problems
	unread := map[string]bool{}
	for _, r := range slices.Concat(layers, readEnviron(o, dir), readSettings(o.Set, dir)) {
		problems = append(problems, r.problems...)
		maps.Copy(unread, r.unread)
		maps.Copy(l.origins, r.origins)
		for f, value := range r.values {
			f.in(&l.Config).Set(reflect.ValueOf(value))
		}
	}
	problems = append(problems, l.check(o.File, unread)...)
	if len(problems) > 0 {
		return nil, problems
	}
	if err := l.checkCopy(o.File); err != nil {
		return nil, err
	}
	return l, nil
}

// syntax reports text that is no YAML, with its line in the usual place.
func (r *reader) syntax(err error) {
	leaves(schema(), func(f *field) { r.unread[f.path] = true })
	e, _ := errors.AsType[*YAMLError](err) // ParseYAML has no others
	r.fail(e.Line, "%s", e.Text)
}

// readEnviron reads the environment, each variable as a layer of its own so
// that mistakes name it.
func readEnviron(o Options, dir string) []*reader {
	found := map[string]string{}
	for _, variable := range o.Environ {
		if name, value, ok := strings.Cut(variable, "="); ok && strings.HasPrefix(name, EnvPrefix) && !slices.Contains(o.Ignore, name) {
			found[name] = strings.TrimRight(value, "\r\n") // of a file with line ends of Windows
		}
	}
	var readers []*reader
	for _, name := range slices.Sorted(maps.Keys(found)) {
		r := newReader(dir, func(int) string { return name })
		path := strings.ToLower(strings.ReplaceAll(strings.TrimPrefix(name, EnvPrefix), "__", "."))
		r.setting(path, found[name], envName)
		readers = append(readers, r)
	}
	return readers
}

// readSettings reads PATH=VALUE settings.
func readSettings(settings []string, dir string) []*reader {
	var readers []*reader
	for _, s := range settings {
		path, value, ok := strings.Cut(s, "=")
		r := newReader(dir, func(int) string { return "--set " + path })
		if !ok || path == "" {
			r.fail(0, "write PATH=VALUE, such as log.level=debug")
		} else {
			r.setting(path, value, func(path string) string { return path })
		}
		readers = append(readers, r)
	}
	return readers
}

func envName(path string) string {
	return EnvPrefix + strings.ToUpper(strings.ReplaceAll(path, ".", "__"))
}

// setting reads one value given as text under its dotted path. Lists are
// written as in YAML ([a, b]), lists of texts also as a,b.
func (r *reader) setting(path, text string, spell func(path string) string) {
	f := fieldAt(schema(), path)
	switch {
	case f == nil:
		hint := ""
		if near := nearest(path); near != "" {
			r.unread[near] = true
			hint = fmt.Sprintf(", did you mean %q?", spell(near))
		}
		r.fail(0, "unknown key%s", hint)
		return
	case f.kind == kindSection:
		r.fail(0, "%q takes keys of its own, such as %q", path, spell(f.fields[0].path))
		return
	}
	n := &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: text}
	isList := strings.HasPrefix(strings.TrimSpace(text), "[")
	switch {
	case f.kind == kindTexts && !isList:
		n = &yaml.Node{Kind: yaml.SequenceNode}
		for _, part := range strings.Split(text, ",") {
			part = strings.TrimSpace(part)
			if part != "" {
				n.Content = append(n.Content, &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: part})
			}
		}
	case f.kind == kindTexts, f.kind == kindSections, f.kind == kindNamed:
		form := "[...]"
		if f.kind == kindNamed {
			form = "{NAME: TEXT}"
		}
		var doc yaml.Node
		if err := yaml.Unmarshal([]byte(text), &doc); err != nil || len(doc.Content) == 0 {
			r.fail(0, "%q is a list, written as in YAML: %s", path, form)
			return
		}
		n = doc.Content[0]
	}
	r.value(f, 0, n)
}
