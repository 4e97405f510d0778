package config

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"meridian/store/bounded"
	"meridian/store/textfile"
)

// EnvPrefix is the prefix of all environment variables that set a configuration value.
const EnvPrefix = "MERIDIAN_"

// Options names the sources that Load reads.
type Options struct {
	File    string   // the YAML file; optional
	Dir     string   // the base of relative paths if File is empty; defaults to the working directory
	Base    []string // PATH=VALUE settings that override only the file
	Environ []string // in the format of os.Environ
	Set     []string // PATH=VALUE settings, which override all other layers
	Ignore  []string // variables that start with EnvPrefix but are not settings
}

// Loaded is a validated configuration together with the origin of each value.
type Loaded struct {
	Config  Config
	origins map[string]string
	dir     string // the base of relative paths
}

// Origin returns where the value at a dotted path was set: "default", "meridian.yaml:14", the name of an environment
// variable, or "--set PATH".
func (l *Loaded) Origin(path string) string {
	if o, ok := l.origins[path]; ok {
		return o
	}
	return "default"
}

// Load reads all layers and validates the result. Mistakes in the settings are returned together as Problems. Other
// errors mean that the file is unreadable, or that it is in a copy of a node's directory but still names the original's
// data. Load does not read the certificates, keys and secrets that the settings name.
func Load(o Options) (*Loaded, error) {
	l := &Loaded{Config: Defaults(), origins: map[string]string{}}
	path, err := filepath.Abs(cmp.Or(o.File, o.Dir))
	if err != nil {
		return nil, err
	}
	dir := path // the base of relative paths
	var layers []*layer
	if o.File != "" {
		text, err := textfile.ReadFileIndented(path, bounded.MaxConfigBytes)
		if err != nil {
			return nil, err
		}
		dir = filepath.Dir(path)
		r := newLayer(dir, func(line int) string { return fmt.Sprintf("%s:%d", o.File, line) })
		r.readDocument(text)
		layers = append(layers, r)
	}
	l.dir = dir
	var problems Problems
	unparsed := map[string]bool{}
	for _, r := range slices.Concat(layers, readSettings(o.Base, dir), readEnviron(o, dir), readSettings(o.Set, dir)) {
		problems = append(problems, r.problems...)
		maps.Copy(unparsed, r.unparsed)
		maps.Copy(l.origins, r.origins)
		for f, value := range r.values {
			f.valueIn(&l.Config).Set(reflect.ValueOf(value))
		}
	}
	if !problems.isOverLimit() { // otherwise the file was not read to its end
		problems = append(problems, l.check(o.File, unparsed)...)
	}
	if problems.isOverLimit() {
		text := fmt.Sprintf("too many errors; only the first %d are shown", MaxProblems)
		problems = append(problems[:MaxProblems], Problem{Where: o.File, Text: text})
	}
	if len(problems) > 0 {
		return nil, problems
	}
	if err := l.checkCopy(o.File); err != nil {
		return nil, err
	}
	hasDir := o.File != "" || o.Dir != ""
	l.setSealDefaults(hasDir)
	if hasDir && l.Config.Seal.Type == SealCommand {
		l.Config.Seal.Command.Sources = []string{path, dir}
		l.Config.Seal.Transit.Sources = []string{path, dir}
	}
	return l, nil
}

// failSyntax records a YAML syntax error. It marks every setting as unparsed, so that none is also reported as missing.
func (r *layer) failSyntax(e *YAMLError) {
	walkLeaves(schema(), func(f *field) { r.unparsed[f.path] = true })
	r.fail(e.Line, "%s", e.Text)
}

// readEnviron parses the environment. Each variable becomes its own layer, so that errors name the variable.
func readEnviron(o Options, dir string) []*layer {
	found := map[string]string{}
	for _, variable := range o.Environ {
		if injectedVariable.MatchString(variable) {
			continue
		}
		name, value, ok := strings.Cut(variable, "=")
		if ok && strings.HasPrefix(name, EnvPrefix) && !slices.Contains(o.Ignore, name) {
			found[name] = TrimVariable(value)
		}
	}
	var layers []*layer
	for _, name := range slices.Sorted(maps.Keys(found)) {
		r := newLayer(dir, func(int) string { return name })
		path := strings.ToLower(strings.ReplaceAll(strings.TrimPrefix(name, EnvPrefix), "__", "."))
		r.readSetting(path, found[name], envName)
		layers = append(layers, r)
	}
	return layers
}

// readSettings parses PATH=VALUE settings, each into its own layer.
func readSettings(settings []string, dir string) []*layer {
	var layers []*layer
	for _, s := range settings {
		path, value, ok := strings.Cut(s, "=")
		r := newLayer(dir, func(int) string { return "--set " + path })
		if !ok || path == "" {
			r.fail(0, "expected PATH=VALUE, such as log.level=debug")
		} else {
			r.readSetting(path, value, func(path string) string { return path })
		}
		layers = append(layers, r)
	}
	return layers
}

func envName(path string) string {
	return EnvPrefix + strings.ToUpper(strings.ReplaceAll(path, ".", "__"))
}

// readSetting parses text as the value of the setting at a dotted path. Lists use YAML syntax ([a, b]), and a list of
// strings may also be written a,b or with one item per line. displayName converts a path to the form in which the user
// would write it, for messages.
func (r *layer) readSetting(path, text string, displayName func(path string) string) {
	f := fieldAt(schema(), path)
	switch {
	case f == nil:
		hint := ""
		if near := nearestKey(path); near != "" {
			r.unparsed[near] = true
			hint = fmt.Sprintf(", did you mean %q?", displayName(near))
		}
		r.fail(0, "unknown key%s", hint)
		return
	case f.kind == kindSection:
		r.fail(0, "%q must contain nested keys, such as %q", path, displayName(f.fields[0].path))
		return
	}
	n := &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: text}
	isList := strings.HasPrefix(strings.TrimSpace(text), "[")
	switch {
	case f.kind == kindStringList && !isList:
		n = &yaml.Node{Kind: yaml.SequenceNode}
		for _, part := range SplitList(text) {
			if part != "" {
				n.Content = append(n.Content, &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: part})
			}
		}
	case f.kind == kindStringList, f.kind == kindSectionList, f.kind == kindStringMap:
		syntax := "[...]"
		if f.kind == kindStringMap {
			syntax = "{NAME: TEXT}"
		}
		var doc yaml.Node
		if err := yaml.Unmarshal([]byte(text), &doc); err != nil || len(doc.Content) == 0 {
			r.fail(0, "%q must be written in YAML syntax: %s", path, syntax)
			return
		}
		n = doc.Content[0]
	}
	r.readValue(f, 0, n)
}
