package command

import (
	"encoding"
	"encoding/json"
	"io"
	"maps"
	"reflect"
	"strings"

	"meridian/cmd/meridian/internal/command/audit"
	"meridian/cmd/meridian/internal/command/backup"
	"meridian/cmd/meridian/internal/command/bench"
	"meridian/cmd/meridian/internal/command/crypt"
	"meridian/cmd/meridian/internal/command/key"
	"meridian/cmd/meridian/internal/command/keyring"
	"meridian/cmd/meridian/internal/command/login"
	"meridian/cmd/meridian/internal/command/migrate"
	"meridian/cmd/meridian/internal/command/region"
	"meridian/cmd/meridian/internal/command/setup"
	"meridian/cmd/meridian/internal/command/user"
)

// schemaNode is the subset of JSON Schema (draft 2020-12) that is needed to describe command output.
type schemaNode struct {
	Schema      string                 `json:"$schema,omitempty"`
	Title       string                 `json:"title,omitempty"`
	Description string                 `json:"description,omitempty"`
	Type        any                    `json:"type,omitempty"` // a name, or a list of names
	Items       *schemaNode            `json:"items,omitempty"`
	Properties  map[string]*schemaNode `json:"properties,omitempty"`
	Additional  *schemaNode            `json:"additionalProperties,omitempty"`
	Required    []string               `json:"required,omitempty"`
	Defs        map[string]*schemaNode `json:"$defs,omitempty"`
}

// results returns an example of each command's JSON and YAML output, keyed by command names. With --output jsonl, lists
// are printed one item per line instead.
func results() map[string]any {
	all := map[string]any{"version": versionView{}}
	for _, part := range []map[string]any{
		key.Results(), crypt.Results(), region.Results(), migrate.Results(), bench.Results(),
		setup.Results(), backup.Results(), user.Results(), audit.Results(), keyring.Results(), login.Results(),
	} {
		maps.Copy(all, part)
	}
	return all
}

// WriteSchema writes the JSON Schema of the output of all commands, with one definition per output type.
func WriteSchema(w io.Writer) error {
	root := schemaNode{
		Schema: "https://json-schema.org/draft/2020-12/schema", Title: "Results of the meridian command line",
		Description: "The result of each command with --output json. Later releases only add fields.",
		Defs:        map[string]*schemaNode{},
	}
	for commands, result := range results() {
		root.Defs[commands] = schemaOf(reflect.TypeOf(result))
	}
	e := json.NewEncoder(w)
	e.SetEscapeHTML(false)
	e.SetIndent("", "  ")
	return e.Encode(root)
}

// schemaOf returns the schema of a type's encoding/json form. It covers only the kinds that command output uses, and
// describes any other kind as an integer.
func schemaOf(t reflect.Type) *schemaNode {
	if t.Implements(reflect.TypeFor[encoding.TextMarshaler]()) { // times and ids
		return &schemaNode{Type: "string"}
	}
	switch t.Kind() {
	case reflect.Pointer:
		return schemaOf(t.Elem())
	case reflect.Slice:
		if t.Elem().Kind() == reflect.Uint8 { // Base64
			return &schemaNode{Type: "string"}
		}
		return &schemaNode{Type: "array", Items: schemaOf(t.Elem())}
	case reflect.Map:
		return &schemaNode{Type: "object", Additional: schemaOf(t.Elem())}
	case reflect.String:
		return &schemaNode{Type: "string"}
	case reflect.Bool:
		return &schemaNode{Type: "boolean"}
	case reflect.Float64:
		return &schemaNode{Type: "number"}
	case reflect.Struct:
		node := &schemaNode{Type: "object", Properties: map[string]*schemaNode{}}
		node.addFields(t)
		return node
	}
	return &schemaNode{Type: "integer"}
}

// addFields adds the tagged fields of a struct type, including those of embedded structs, as properties of n.
func (n *schemaNode) addFields(t reflect.Type) {
	for i := range t.NumField() {
		f := t.Field(i)
		name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		switch {
		case f.Anonymous:
			n.addFields(f.Type)
			continue
		case !f.IsExported() || name == "" || name == "-":
			continue
		}
		n.Properties[name] = schemaOf(f.Type)
		if !strings.Contains(options, "omitempty") && !strings.Contains(options, "omitzero") {
			n.Required = append(n.Required, name)
			if kind := f.Type.Kind(); kind == reflect.Slice || kind == reflect.Map || kind == reflect.Pointer {
				n.Properties[name].Type = []any{n.Properties[name].Type, "null"}
			}
		}
	}
}
