package server

import (
	"bufio"
	"os"
	"strings"

	"meridian/cmd/meridian/internal/cli"
)

// swapInUse answers the swap devices to which this process's memory could be
// written, nil if there are none or its cgroup forbids it.
func swapInUse() []string {
	if limit, err := cli.ReadCgroup("memory.swap.max"); err == nil && limit == "0" {
		return nil
	}
	f, err := os.Open("/proc/swaps")
	if err != nil {
		return nil // no /proc: nothing is known
	}
	defer f.Close()
	var devices []string
	lines := bufio.NewScanner(f)
	for lines.Scan() {
		if device, _, _ := strings.Cut(lines.Text(), " "); device != "" && device != "Filename" && !strings.HasPrefix(device, "Filename\t") {
			devices = append(devices, device)
		}
	}
	return devices
}
