// Package must stops a test at an error that the test does not expect.
package must

import "testing"

// OK fails the test at once if err is not nil.
func OK(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Get returns the value of a call, and panics if the call returned an error.
func Get[T any](value T, err error) T {
	Do(err)
	return value
}

// Do panics if err is not nil. It is for code that has no test at hand.
func Do(err error) {
	if err != nil {
		panic(err)
	}
}
