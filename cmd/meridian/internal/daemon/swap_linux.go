package daemon

import (
	"bufio"
	"os"
	"strings"

	"meridian/cmd/meridian/internal/cli/process"
)

// swapInUse returns the swap devices that this process's memory could be written to. It returns nil if there are none,
// if the process's cgroup forbids swapping, or if /proc/swaps cannot be read.
func swapInUse() []string {
	if limit, err := process.ReadCgroup("memory.swap.max"); err == nil && limit == "0" {
		return nil
	}
	f, err := os.Open("/proc/swaps")
	if err != nil {
		return nil // unknown without /proc
	}
	defer f.Close()
	var devices []string
	lines := bufio.NewScanner(f)
	for lines.Scan() {
		device, _, _ := strings.Cut(lines.Text(), " ")
		isHeader := device == "Filename" || strings.HasPrefix(device, "Filename\t")
		if device != "" && !isHeader {
			devices = append(devices, device)
		}
	}
	return devices
}
