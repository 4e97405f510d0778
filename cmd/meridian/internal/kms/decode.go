package kms

import (
	"bytes"
	"cmp"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"meridian/cluster/api/client"
	"meridian/crypto/strictjson"
)

// decoder decodes a response body into a result. It differs from encoding/json because a result's json tags name the
// fields of the command's output, and not those of the API:
//
//   - A field takes the response's field that its tag `api:"Name"` names, or else the one with its own name, ignoring
//     case. The name "-" skips a field. The option `api:",always"` makes a missing list empty instead of nil.
//   - A slice takes the array out of the object in which the API wraps it, as in {"Key": [...]}. A slice of strings
//     also takes a string with commas.
//   - Every ResponseInfo in the result identifies the response.
type decoder struct {
	result     any // a pointer
	info       ResponseInfo
	plaintexts []client.Plaintext // in result
}

// DecodeResponse decodes a response into d.result. If it fails, it wipes the plaintexts that it has decoded.
func (d *decoder) DecodeResponse(resp client.Response) error {
	d.info = infoOf(resp)
	err := d.decodeAll(resp.Body, reflect.ValueOf(d.result).Elem())
	if err != nil {
		for _, plaintext := range d.plaintexts {
			plaintext.Wipe()
		}
	}
	return err
}

func (d *decoder) decodeAll(text []byte, v reflect.Value) error {
	return strictjson.Read(text, func(r *strictjson.Reader) error { return d.decode(r, v) })
}

func (d *decoder) decode(r *strictjson.Reader, v reflect.Value) (err error) {
	var text []byte
	switch t := v.Type(); {
	case r.Null():
	case t == reflect.TypeFor[string]():
		text, err = r.Text()
		v.SetString(string(text))
	case t == reflect.TypeFor[client.Plaintext]():
		text, err = r.Text()
		v.SetBytes(bytes.Clone(text))
		d.plaintexts = append(d.plaintexts, v.Bytes())
	case t == reflect.TypeFor[[]string]() && r.StartsWith('"'):
		text, err = r.Text()
		v.Set(reflect.ValueOf(strings.FieldsFunc(string(text), func(r rune) bool { return r == ',' })))
	case t.Kind() == reflect.Pointer:
		v.Set(reflect.New(t.Elem()))
		err = d.decode(r, v.Elem())
	case t.Kind() == reflect.Slice && t.Elem().Kind() != reflect.Uint8:
		err = d.decodeList(r, v)
	case t.Kind() == reflect.Struct && t != reflect.TypeFor[time.Time]():
		err = d.decodeStruct(r, v)
	default:
		if text, err = r.Raw(); err == nil {
			err = json.Unmarshal(text, v.Addr().Interface())
		}
	}
	return err
}

func (d *decoder) decodeList(r *strictjson.Reader, v reflect.Value) error {
	if r.StartsWith('{') {
		found := false
		return r.Object(func([]byte) error {
			if found || !r.StartsWith('[') {
				return r.Skip()
			}
			found = true
			return d.decodeList(r, v)
		})
	}
	v.Set(reflect.MakeSlice(v.Type(), 0, 0))
	return r.Array(func() error {
		last := v.Len()
		v.Grow(1)
		v.SetLen(last + 1)
		return d.decode(r, v.Index(last))
	})
}

func (d *decoder) decodeStruct(r *strictjson.Reader, v reflect.Value) error {
	l := layoutOf(v.Type())
	for _, path := range l.infos {
		v.FieldByIndex(path).Set(reflect.ValueOf(&d.info).Elem())
	}
	for _, path := range l.always {
		list := v.FieldByIndex(path)
		list.Set(reflect.MakeSlice(list.Type(), 0, 0))
	}
	return r.Object(func(name []byte) error {
		paths := l.find(name)
		if len(paths) == 1 {
			return d.decode(r, v.FieldByIndex(paths[0]))
		}
		text, err := r.Raw() // the field is unknown, or several fields of the result take it
		for _, path := range paths {
			err = cmp.Or(err, d.decodeAll(text, v.FieldByIndex(path)))
		}
		return err
	})
}

// layout locates the fields of a struct, including those of embedded structs.
type layout struct {
	byName        map[string][]fieldPath // by the name of the response's field, in lower case
	infos, always []fieldPath
}

// fieldPath is an argument of reflect.Value.FieldByIndex.
type fieldPath []int

// layouts caches the *layout of each reflect.Type.
var layouts sync.Map

func layoutOf(t reflect.Type) *layout {
	if cached, ok := layouts.Load(t); ok {
		return cached.(*layout)
	}
	l := &layout{byName: map[string][]fieldPath{}}
	l.addFields(t, nil)
	layouts.Store(t, l)
	return l
}

func (l *layout) addFields(t reflect.Type, parent fieldPath) {
	for field := range t.Fields() {
		path := slices.Concat(parent, field.Index)
		name, option, _ := strings.Cut(field.Tag.Get("api"), ",")
		if option == "always" {
			l.always = append(l.always, path)
		}
		switch {
		case field.Type == reflect.TypeFor[ResponseInfo]():
			l.infos = append(l.infos, path)
		case field.Anonymous && name == "":
			l.addFields(field.Type, path)
		case field.IsExported() && name != "-":
			name = strings.ToLower(cmp.Or(name, field.Name))
			l.byName[name] = append(l.byName[name], path)
		}
	}
}

// find returns the fields that take the response's field with this name. It avoids bytes.ToLower, which allocates.
func (l *layout) find(name []byte) []fieldPath {
	lower := append(make([]byte, 0, 64), name...)
	for i, c := range lower {
		if 'A' <= c && c <= 'Z' {
			lower[i] = c - 'A' + 'a'
		}
	}
	return l.byName[string(lower)]
}
