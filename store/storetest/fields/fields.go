// Package fields tests code that copies a struct field by field. It finds the fields by reflection, so a new field fails
// the test until the code copies it or the test lists it as an exception.
//
// A field is named by its path, such as "Limits.Keys". An exception also covers the fields below it. Unexported fields
// are left out.
package fields

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

// idBytes is the length of a filled byte slice, which can then serve as an id.
const idBytes = 16

// Filled returns a value whose fields are all set, except for functions, interfaces and channels. Each call returns the
// same value. Strings, times and numbers differ from each other, and each list and map has one element.
func Filled[T any]() *T {
	value := new(T)
	new(filler).fill(reflect.ValueOf(value).Elem())
	return value
}

type filler struct{ count int }

func (f *filler) fill(v reflect.Value) {
	f.count++
	switch {
	case !v.CanSet():
	case v.Type() == reflect.TypeFor[time.Time]():
		v.Set(reflect.ValueOf(time.Date(2027, 1, 1, 0, f.count, 0, 0, time.UTC)))
	case v.Type() == reflect.TypeFor[time.Duration]():
		v.SetInt(int64(f.count) * int64(time.Second))
	case v.Kind() == reflect.Int32 && v.Type().PkgPath() != "": // a protobuf enum
		v.SetInt(1)
	case v.CanInt():
		v.SetInt(int64(f.count))
	case v.CanUint():
		v.SetUint(uint64(f.count%255 + 1))
	case v.CanFloat():
		v.SetFloat(float64(f.count))
	case v.Kind() == reflect.Bool:
		v.SetBool(true)
	case v.Kind() == reflect.String:
		v.SetString(fmt.Sprint("x", f.count))
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		f.fill(v.Elem())
	case v.Kind() == reflect.Struct:
		for _, field := range v.Fields() {
			f.fill(field)
		}
	case v.Kind() == reflect.Map:
		key := reflect.New(v.Type().Key()).Elem()
		value := reflect.New(v.Type().Elem()).Elem()
		f.fill(key)
		f.fill(value)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(key, value)
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8:
		v.SetBytes(bytes.Repeat([]byte{byte(f.count%255 + 1)}, idBytes))
	case v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		f.fill(v.Index(0))
	case v.Kind() == reflect.Array:
		f.fill(v.Index(0))
	}
}

// walk calls visit for each field that has no exported fields of its own. In a list, it looks at the first element.
func walk(v reflect.Value, path string, except []string, visit func(path string, field reflect.Value)) {
	if slices.Contains(except, path) {
		return
	}
	inner := v
	if inner.Kind() == reflect.Slice && inner.Len() > 0 {
		inner = inner.Index(0)
	}
	inner = reflect.Indirect(inner)
	hasFields := false
	if inner.Kind() == reflect.Struct {
		for field, value := range inner.Fields() {
			if field.IsExported() {
				hasFields = true
				walk(value, strings.TrimPrefix(path+"."+field.Name, "."), except, visit)
			}
		}
	}
	if !hasFields {
		visit(path, v)
	}
}

// WantAllSet fails for each field of a copy that is zero. The copy's source should come from [Filled].
func WantAllSet(t testing.TB, copied any, except ...string) {
	t.Helper()
	walk(reflect.ValueOf(copied), "", except, func(path string, field reflect.Value) {
		if field.IsZero() {
			t.Errorf("%s of %T is zero: copy it, or list it as an exception in this test", path, copied)
		}
	})
}

// WantAllUsed clears each field of a filled value in turn, and fails if convert still returns the same result.
func WantAllUsed[T any](t testing.TB, convert func(*T) any, except ...string) {
	t.Helper()
	whole := convert(Filled[T]())
	if !reflect.DeepEqual(whole, convert(Filled[T]())) {
		t.Fatalf("equal values of %T give different results: leave functions and random values out of the result", new(T))
	}
	walk(reflect.ValueOf(Filled[T]()), "", except, func(cleared string, _ reflect.Value) {
		t.Helper()
		source := Filled[T]()
		walk(reflect.ValueOf(source), "", except, func(path string, field reflect.Value) {
			if path == cleared {
				field.SetZero()
			}
		})
		if reflect.DeepEqual(whole, convert(source)) {
			t.Errorf("%s of %T has no effect: copy it, or list it as an exception in this test", cleared, source)
		}
	})
}

// WantSame fails for each field of a copy that differs from the source's field with the same path. It compares the
// printed values, so the types may differ.
func WantSame(t testing.TB, source, copied any, except ...string) {
	t.Helper()
	values := map[string]string{}
	walk(reflect.ValueOf(source), "", except, func(path string, field reflect.Value) { values[path] = fmt.Sprint(field) })
	walk(reflect.ValueOf(copied), "", except, func(path string, field reflect.Value) {
		if want, ok := values[path]; ok && fmt.Sprint(field) != want {
			t.Errorf("%s of %T is %v, want %s as in %T", path, copied, field, want, source)
		}
	})
}
