package kms

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"

	"meridian/cluster/api/client"
)

// params holds the parameters of a request.
type params map[string]string

// set sets a parameter and returns p.
func (p params) set(name, value string) params {
	p[name] = value
	return p
}

// with sets a parameter unless its value is empty, and returns p.
func (p params) with(name, value string) params {
	if value != "" {
		p[name] = value
	}
	return p
}

// encode returns the parameters of a request struct. Each field is a parameter of the same name, with "Id" in place of
// "ID". The tag `param:"optional"` leaves out a zero value. The fields of an embedded struct count as the request's own.
func encode(request any) params {
	p := params{}
	v := reflect.ValueOf(request)
	for _, field := range reflect.VisibleFields(v.Type()) {
		value := v.FieldByIndex(field.Index)
		if field.Anonymous || field.Tag.Get("param") == "optional" && value.IsZero() {
			continue
		}
		name := strings.ReplaceAll(field.Name, "ID", "Id")
		switch value := reflect.Indirect(value).Interface().(type) {
		case client.Plaintext:
			p[name] = value.Param() // not a copy, so that the caller can wipe it
		default:
			p[name] = fmt.Sprint(value)
		}
	}
	return p
}

// jsonParam encodes a slice of strings, or of structs of strings, as a JSON parameter.
func jsonParam[T any](items []T) string {
	text, _ := json.Marshal(items) // cannot fail for these types
	return string(text)
}
