package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"meridian/store/bounded"
)

// machineMemory is what the process may use, in bytes: its cgroup's limit, else
// the machine's memory. 0: unknown.
func machineMemory() int64 {
	if text, err := ReadCgroup("memory.max"); err == nil {
		var limit int64
		if _, err := fmt.Sscan(text, &limit); err == nil && limit > 0 {
			return limit
		}
	}
	var info unix.Sysinfo_t
	if err := unix.Sysinfo(&info); err != nil {
		return 0
	}
	return int64(info.Totalram) * int64(info.Unit)
}

// ReadCgroup reads a value of this process's cgroup (version 2), without the
// line end.
func ReadCgroup(name string) (string, error) {
	self, err := bounded.ReadFile("/proc/self/cgroup", bounded.Settings)
	if err != nil {
		return "", err
	}
	for line := range strings.Lines(string(self)) {
		if path, ok := strings.CutPrefix(strings.TrimSpace(line), "0::"); ok {
			text, err := bounded.ReadFile(filepath.Join("/sys/fs/cgroup", path, name), bounded.Settings)
			return strings.TrimSpace(string(text)), err
		}
	}
	return "", os.ErrNotExist
}
