package process

import (
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"meridian/store/bounded"
)

// MachineMemory returns the memory available to the process in bytes: its cgroup's limit, or else the machine's RAM. It
// returns 0 if that is unknown.
func MachineMemory() int64 {
	var info unix.Sysinfo_t
	if err := unix.Sysinfo(&info); err != nil {
		return 0
	}
	return min(int64(info.Totalram)*int64(info.Unit), cgroupLimit(os.DirFS("/")))
}

// cgroupLimit returns the lowest memory limit of the process's cgroup and its ancestors, in version 1 or 2, or
// math.MaxInt64. A container may see its own cgroup only as the root.
func cgroupLimit(root fs.FS) int64 {
	lowest := int64(math.MaxInt64)
	self, _ := fs.ReadFile(root, "proc/self/cgroup") // without it, no limit is known
	for line := range strings.Lines(string(self)) {
		_, rest, _ := strings.Cut(strings.TrimSpace(line), ":")
		controllers, group, _ := strings.Cut(rest, ":")
		name := "memory.max"
		if controllers != "" {
			name = "memory.limit_in_bytes"
		}
		mount := filepath.Join("sys/fs/cgroup", controllers)
		for dir := filepath.Join(mount, group); strings.HasPrefix(dir, mount); dir = filepath.Dir(dir) {
			text, _ := fs.ReadFile(root, filepath.Join(dir, name)) // other controllers have no such file
			if limit, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64); err == nil && limit > 0 {
				lowest = min(lowest, limit)
			}
		}
	}
	return lowest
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
