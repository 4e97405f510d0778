package loadgen

import (
	"bytes"
	"fmt"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"meridian/store/bounded"
)

// clockTicks is USER_HZ, the number of /proc ticks per second. It is 100 on every Linux that Go runs on.
const clockTicks = 100

// maxPID is the kernel's PID_MAX_LIMIT. The check against it keeps a PID from overflowing the clock ID.
const maxPID = 1 << 22

// ProcessCPUTime returns the user and system CPU time that all threads of a process have used. It reads the process's
// CPU clock (clock_getcpuclockid(3)), which counts nanoseconds, and falls back to /proc/PID/stat, which counts
// hundredths of a second.
func ProcessCPUTime(pid int) (time.Duration, error) {
	if pid <= 0 || pid > maxPID {
		return 0, fmt.Errorf("there is no process %d", pid)
	}
	var ts unix.Timespec
	const scheduled = 2 // CPUCLOCK_SCHED, of a process
	if err := unix.ClockGettime(int32(^pid<<3|scheduled), &ts); err == nil {
		return time.Duration(ts.Nano()), nil
	}
	return procStatCPUTime(pid)
}

func procStatCPUTime(pid int) (time.Duration, error) {
	text, err := bounded.ReadFile(fmt.Sprintf("/proc/%d/stat", pid), bounded.MaxConfigBytes)
	if err != nil {
		return 0, err
	}
	// The command name in parentheses may contain any character, so parsing starts after it, at field 3. utime and
	// stime are fields 14 and 15 (proc(5)).
	fields := bytes.Fields(text[bytes.LastIndexByte(text, ')')+1:])
	if len(fields) < 13 {
		return 0, fmt.Errorf("/proc/%d/stat: too short", pid)
	}
	var ticks int64
	for _, field := range fields[11:13] {
		n, err := strconv.ParseInt(string(field), 10, 64)
		if err != nil {
			return 0, fmt.Errorf("/proc/%d/stat: %w", pid, err)
		}
		ticks += n
	}
	return time.Duration(ticks) * time.Second / clockTicks, nil
}
