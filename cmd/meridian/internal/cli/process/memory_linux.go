package process

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"meridian/store/bounded"
)

// machineMemory returns the memory available to the process in bytes: its cgroup's limit, or else the machine's RAM. It
// returns 0 if that is unknown.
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

// ReadCgroup returns the trimmed contents of a file in this process's cgroup (version 2), such as memory.max.
func ReadCgroup(name string) (string, error) {
	self, err := bounded.ReadFile("/proc/self/cgroup", bounded.MaxConfigBytes)
	if err != nil {
		return "", err
	}
	for line := range strings.Lines(string(self)) {
		if path, ok := strings.CutPrefix(strings.TrimSpace(line), "0::"); ok {
			text, err := bounded.ReadFile(filepath.Join("/sys/fs/cgroup", path, name), bounded.MaxConfigBytes)
			return strings.TrimSpace(string(text)), err
		}
	}
	return "", os.ErrNotExist
}
