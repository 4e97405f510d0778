package raftlog

import (
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"

	"meridian/store/durable/durabletest"
	"meridian/store/storetest/memdir"
)

func TestCreatingTheLogReportsAFailedSync(t *testing.T) {
	durabletest.FailEachSync(t, func(t *testing.T, fault *durabletest.Fault) {
		path := filepath.Join(memdir.New(t), File)
		fault.Run(func() error { return createFile(path, func(raft.StableStore) error { return nil }) })
	})
}
