package durable_test

import (
	"path/filepath"
	"testing"

	"meridian/store/durable"
	"meridian/store/durable/durabletest"
	"meridian/store/storetest/memdir"
)

func TestWritersReportAFailedSync(t *testing.T) {
	for name, write := range map[string]func(dir string) error{
		"WriteFile":   func(dir string) error { return durable.WriteFile(filepath.Join(dir, "file"), nil, 0o600) },
		"WriteSecret": func(dir string) error { return durable.WriteSecret(filepath.Join(dir, "file"), nil) },
		"MkdirAll":    func(dir string) error { return durable.MkdirAll(filepath.Join(dir, "a", "b"), 0o700) },
	} {
		t.Run(name, func(t *testing.T) {
			durabletest.FailEachSync(t, func(t *testing.T, fault *durabletest.Fault) {
				dir := memdir.New(t)
				fault.Run(func() error { return write(dir) })
			})
		})
	}
}
