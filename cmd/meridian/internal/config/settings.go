package config

import (
	"errors"
	"io"
	"net"
	"slices"
	"strings"
)

// Settings returns the values at or below the given paths that differ from the defaults, as PATH=VALUE.
func (c *Config) Settings(paths ...string) (settings []string, err error) {
	defaults := Defaults()
	for _, path := range Changed(&defaults, c) {
		if !slices.ContainsFunc(paths, func(prefix string) bool { return strings.HasPrefix(path+".", prefix+".") }) {
			continue
		}
		f := fieldAt(schema(), path)
		text, encodeErr := yamlText(f.valueIn(c), f.kind)
		if f.kind == kindString || f.kind == kindSwitch || f.kind == kindSecret {
			text = f.valueIn(c).String()
		}
		settings = append(settings, path+"="+text)
		err = errors.Join(err, encodeErr)
	}
	return settings, err
}

// SharedSettings returns, as PATH=VALUE, the settings that should be the same on all nodes of a region and that differ
// from the defaults. Secret references are left out, and so are the backup settings if backups.to is empty.
func (c *Config) SharedSettings() ([]string, error) {
	paths := []string{"region", "listen.names", "listen.api.proxies", "listen.api.prefer_http2",
		"limits", "export", "peers", "raft", "aws", "audit.trail", "audit.sync", "audit.keep",
		"access.root.id", "access.root.min_signature", "access.root.previous.id", "access.root.previous.min_signature"}
	if c.Backups.To != "" {
		paths = append(paths, "backups")
	}
	if IsExposed(c.Listen.Ops.Address) { // balancers and monitoring must reach every node
		paths = append(paths, "listen.ops.address")
	}
	if c.Seal.Type != SealFile {
		paths = append(paths, sharedSealSettings...)
	}
	return c.Settings(paths...)
}

// IsExposed reports whether other hosts can reach a listen address.
func IsExposed(address string) bool {
	host, _, err := net.SplitHostPort(address)
	return err == nil && host != "localhost" && !net.ParseIP(host).IsLoopback()
}

// WriteExplicit writes the explicitly set values as YAML, even those that equal the default. Paths within the
// configuration's directory are written relative to it.
func (l *Loaded) WriteExplicit(w io.Writer) error {
	// Paths within the directory are written relative to it, so that a copy of the directory uses its own files.
	relative := l.Config
	walkLeaves(schema(), func(f *field) {
		switch value := f.valueIn(&relative); {
		case f.isPath:
			value.SetString(relativeTo(l.dir, value.String()))
		case f.kind == kindSecret && strings.HasPrefix(value.String(), "file://"):
			value.SetString("file://" + relativeTo(l.dir, strings.TrimPrefix(value.String(), "file://")))
		}
	})
	return writeYAML(w, &relative, l.explicitFields(schema()), "", func(*field) string { return "" })
}

// explicitFields prunes fields, in place, to the explicitly set values and the sections that contain them.
func (l *Loaded) explicitFields(fields []*field) []*field {
	return slices.DeleteFunc(fields, func(f *field) bool {
		if f.kind != kindSection {
			return l.origins[f.path] == ""
		}
		f.fields = l.explicitFields(f.fields)
		return len(f.fields) == 0
	})
}
