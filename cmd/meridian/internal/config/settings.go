package config

import (
	"errors"
	"io"
	"slices"
	"strings"
)

// Settings returns, as PATH=VALUE, the values at or below some paths that are not the defaults.
func (c *Config) Settings(paths ...string) (settings []string, err error) {
	defaults := Defaults()
	for _, path := range Changed(&defaults, c) {
		if !slices.ContainsFunc(paths, func(above string) bool { return strings.HasPrefix(path+".", above+".") }) {
			continue
		}
		f := fieldAt(schema(), path)
		text, bad := yamlText(f.in(c), f.kind)
		if f.kind == kindText || f.kind == kindSecret {
			text = f.in(c).String()
		}
		settings = append(settings, path+"="+text)
		err = errors.Join(err, bad)
	}
	return settings, err
}

// Shared are the Settings that all nodes of a region should have alike.
func (c *Config) Shared() ([]string, error) {
	paths := []string{"region", "listen.names", "listen.api.proxies", "limits", "export", "peers", "raft",
		"access.root.id", "access.root.min_signature", "access.root.previous.id", "access.root.previous.min_signature"}
	if c.Backups.To != "" {
		paths = append(paths, "backups")
	}
	if c.Audit != Defaults().Audit { // a build without these settings refuses them
		paths = append(paths, "audit.trail", "audit.sync", "audit.keep")
	}
	return c.Settings(paths...)
}

// WriteSet writes the values that somebody has set, as YAML.
func (l *Loaded) WriteSet(w io.Writer) error {
	// Paths within the directory are written relative to it, so that a copy of the directory uses its own files.
	relative := l.Config
	leaves(schema(), func(f *field) {
		switch value := f.in(&relative); {
		case f.isPath:
			value.SetString(relativeTo(l.dir, value.String()))
		case f.kind == kindSecret && strings.HasPrefix(value.String(), "file://"):
			value.SetString("file://" + relativeTo(l.dir, strings.TrimPrefix(value.String(), "file://")))
		}
	})
	return writeYAML(w, &relative, l.onlySet(schema()), "", func(*field) string { return "" })
}

func (l *Loaded) onlySet(fields []*field) []*field {
	return slices.DeleteFunc(fields, func(f *field) bool {
		if f.kind != kindSection {
			return l.origins[f.path] == ""
		}
		f.fields = l.onlySet(f.fields)
		return len(f.fields) == 0
	})
}
