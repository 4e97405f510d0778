//go:build !linux

package loadgen

import (
	"errors"
	"time"
)

// ProcessCPUTime always fails: the CPU time of another process is measured only on Linux.
func ProcessCPUTime(int) (time.Duration, error) {
	return 0, errors.New("the CPU time of other processes can be measured only on Linux")
}
