package process

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// schedTrace is the GODEBUG setting that lowers the CPU cost of a moderately loaded Go server.
//
// The runtime's monitor thread (sysmon) sleeps while the program is idle, and after every wake-up it polls every 20 µs
// for some milliseconds. At a few thousand calls per second it is woken constantly, and it also moves goroutines
// between threads. With schedtrace enabled the monitor never sleeps and polls only every 10 ms. The trace interval is
// the longest possible, 24 days.
const schedTrace = "schedtrace=2147483647"

// savedStderrVariable is set only for the second execution. It holds "PID:DESCRIPTOR", the process and its real
// standard error. The variable stays visible in /proc/PID/environ, from where it may be copied to another process.
const savedStderrVariable = "MERIDIAN_SAVED_STDERR"

// TuneScheduler enables schedTrace, which the runtime reads only at startup, by executing the program again in the
// same process. The second execution calls TuneScheduler too, and gets back the original environment, so child
// processes do not inherit the setting. If GODEBUG already has a schedtrace, or the program cannot be executed, the
// process carries on as it is.
//
// On a host that has been up for longer than the trace interval, the runtime prints a trace as soon as it starts. To
// discard that line, standard error is the null device from the exec until the second call.
//
// Call TuneScheduler from an init function. Those run on the main thread, the only one that has the parent-death
// signal, and an exec from another thread would lose that signal. An error means that standard error or the
// environment could not be restored.
func TuneScheduler() error {
	thisProcess := strconv.Itoa(os.Getpid()) + ":"
	if saved, again := strings.CutPrefix(os.Getenv(savedStderrVariable), thisProcess); again {
		stderr, err := strconv.Atoi(saved)
		if err != nil || stderr <= unix.Stderr {
			return fmt.Errorf("%s is reserved for internal use; unset it", savedStderrVariable)
		}
		return errors.Join(restoreStderr(stderr), restoreEnvironment())
	}
	if err := os.Unsetenv(savedStderrVariable); err != nil {
		return err
	}
	godebug, isSet := os.LookupEnv("GODEBUG")
	program, found := ownProgram()
	if !found || strings.Contains(godebug, "schedtrace=") {
		return nil
	}
	stderr, ok := silenceStderr()
	if !ok {
		return nil
	}
	if isSet {
		godebug += ","
	}
	saved := thisProcess + strconv.Itoa(stderr)
	if os.Setenv("GODEBUG", godebug+schedTrace) == nil && os.Setenv(savedStderrVariable, saved) == nil {
		_ = syscall.Exec(program, os.Args, os.Environ()) // returns only if it fails, which costs only some CPU
	}
	return errors.Join(restoreStderr(stderr), restoreEnvironment())
}

// ownProgram returns the path by which this program was started. The kernel names a process after that path, so
// executing /proc/self/exe or the target of a link would rename the process.
func ownProgram() (path string, found bool) {
	path, errPath := exec.LookPath(os.Args[0])
	running, errRunning := os.Executable()
	if errPath != nil || errRunning != nil {
		return "", false
	}
	pathInfo, errPath := os.Stat(path)
	runningInfo, errRunning := os.Stat(running)
	return path, errPath == nil && errRunning == nil && os.SameFile(pathInfo, runningInfo)
}

// silenceStderr points standard error at the null device, and returns a copy of the original that survives an exec.
func silenceStderr() (saved int, ok bool) {
	null, err := os.OpenFile(os.DevNull, os.O_WRONLY, 0)
	if err != nil {
		return 0, false
	}
	defer null.Close()
	saved, err = unix.Dup(unix.Stderr)
	if err != nil {
		return 0, false
	}
	if unix.Dup2(int(null.Fd()), unix.Stderr) != nil {
		_ = unix.Close(saved) // only a copy
		return 0, false
	}
	return saved, true
}

// restoreStderr undoes silenceStderr.
func restoreStderr(saved int) error {
	if err := unix.Dup2(saved, unix.Stderr); err != nil {
		return fmt.Errorf("cannot restore standard error from descriptor %d: %w", saved, err)
	}
	// The os package decided how to write to os.Stderr when it was the null device. The real one may be non-blocking.
	replacedStderr = append(replacedStderr, os.Stderr)
	os.Stderr = os.NewFile(uintptr(unix.Stderr), os.Stderr.Name())
	return os.NewSyscallError("close", unix.Close(saved))
}

// replacedStderr keeps the former os.Stderr from the garbage collector, which would close its descriptor.
var replacedStderr []*os.File

// restoreEnvironment removes what TuneScheduler added to the environment.
func restoreEnvironment() error {
	err := os.Unsetenv(savedStderrVariable)
	godebug := os.Getenv("GODEBUG")
	if godebug == schedTrace {
		return errors.Join(err, os.Unsetenv("GODEBUG"))
	}
	if original, added := strings.CutSuffix(godebug, ","+schedTrace); added {
		return errors.Join(err, os.Setenv("GODEBUG", original))
	}
	return err
}
