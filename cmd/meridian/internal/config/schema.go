package config

import (
	"reflect"
	"slices"
	"strings"
	"time"

	"meridian/store/typo"
)

// field is one key of the configuration: a section with fields of its own, a
// list of sections, or a value.
type field struct {
	name   string
	path   string // dotted, from the top
	help   string
	isPath bool // a file or folder: relative to the configuration's folder
	kind   kind
	index  []int        // of the struct's field, from Config or the item of a list
	fields []*field     // of a section, or of an item of a list of sections
	item   reflect.Type // of a list of sections
}

type kind int

const (
	kindSection kind = iota
	kindSections
	kindText
	kindTexts
	kindNamed // texts by names of the user's
	kindInt
	kindDuration
	kindSize
	kindSecret
)

// schemaOf reads the keys off a struct type, which stands at index.
func schemaOf(t reflect.Type, prefix string, index ...int) []*field {
	var fields []*field
	for i := range t.NumField() {
		sf := t.Field(i)
		name := sf.Tag.Get("key")
		f := &field{
			name:   name,
			path:   joinPath(prefix, name),
			help:   sf.Tag.Get("help"),
			isPath: sf.Tag.Get("kind") == "path",
			index:  append(slices.Clip(index), i),
		}
		switch {
		case sf.Type == reflect.TypeFor[time.Duration]():
			f.kind = kindDuration
		case sf.Type == reflect.TypeFor[Size]():
			f.kind = kindSize
		case sf.Type == reflect.TypeFor[SecretRef]():
			f.kind = kindSecret
		case sf.Type.Kind() == reflect.Struct:
			f.kind, f.fields = kindSection, schemaOf(sf.Type, f.path, f.index...)
		case sf.Type.Kind() == reflect.Slice && sf.Type.Elem().Kind() == reflect.Struct:
			f.kind, f.item, f.fields = kindSections, sf.Type.Elem(), schemaOf(sf.Type.Elem(), f.path)
		case sf.Type.Kind() == reflect.Slice:
			f.kind = kindTexts
		case sf.Type.Kind() == reflect.Map:
			f.kind = kindNamed
		case sf.Type.Kind() == reflect.Int:
			f.kind = kindInt
		default:
			f.kind = kindText
		}
		fields = append(fields, f)
	}
	return fields
}

// schema is the keys of Config.
func schema() []*field { return schemaOf(reflect.TypeFor[Config](), "") }

// in is the field's place in a configuration.
func (f *field) in(c *Config) reflect.Value { return reflect.ValueOf(c).Elem().FieldByIndex(f.index) }

func joinPath(prefix, name string) string {
	if prefix == "" {
		return name
	}
	return prefix + "." + name
}

func fieldNamed(fields []*field, name string) *field {
	i := slices.IndexFunc(fields, func(f *field) bool { return f.name == name })
	if i < 0 {
		return nil
	}
	return fields[i]
}

// fieldAt finds the field of a dotted path.
func fieldAt(fields []*field, path string) *field {
	name, rest, deeper := strings.Cut(path, ".")
	f := fieldNamed(fields, name)
	if f == nil || !deeper {
		return f
	}
	if f.kind != kindSection {
		return nil
	}
	return fieldAt(f.fields, rest)
}

// leaves walks the values below fields, in order of declaration. A list of
// sections is one value.
func leaves(fields []*field, visit func(*field)) {
	for _, f := range fields {
		if f.kind == kindSection {
			leaves(f.fields, visit)
			continue
		}
		visit(f)
	}
}

// nearest is the path of an existing key that a wrong one was most likely meant
// to be, or "".
func nearest(wrong string) string {
	var all []string
	var collect func(fields []*field)
	collect = func(fields []*field) {
		for _, f := range fields {
			all = append(all, f.path)
			collect(f.fields)
		}
	}
	collect(schema())

	best := ""
	bestDistance := max(3, len(wrong)/3) + 1
	for _, candidate := range all {
		if d := typo.Distance(wrong, candidate); d < bestDistance {
			best = candidate
			bestDistance = d
		}
	}
	if bestDistance <= 3 {
		return best
	}
	// Written under another section: the same last word, if only one has it.
	last := wrong[strings.LastIndexByte(wrong, '.')+1:]
	var same []string
	for _, candidate := range all {
		if candidate[strings.LastIndexByte(candidate, '.')+1:] == last {
			same = append(same, candidate)
		}
	}
	if len(same) == 1 {
		return same[0]
	}
	return best
}

// Changed lists the paths whose values differ between two configurations.
func Changed(a, b *Config) (paths []string) {
	leaves(schema(), func(f *field) {
		if !reflect.DeepEqual(f.in(a).Interface(), f.in(b).Interface()) {
			paths = append(paths, f.path)
		}
	})
	return paths
}
