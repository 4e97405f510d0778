// Measure runs a command, and writes its seconds and its peak anonymous memory in KiB to a file:
//
//	measure FILE COMMAND...
//
// The peak that Linux records includes the mapped pages of the binary, which vary with the page cache. So this program
// samples RssAnon instead. It does not count the command's children.
package main

import (
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"
)

const sampleInterval = 10 * time.Millisecond

func main() {
	if len(os.Args) < 3 {
		log.Fatal("usage: measure FILE COMMAND...")
	}
	cmd := exec.Command(os.Args[2], os.Args[3:]...)
	cmd.Stdin = os.Stdin
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	began := time.Now()
	peak, err := run(cmd)
	if err != nil {
		log.Fatal(err)
	}
	if peak == 0 {
		log.Fatal("the command ended before its memory was sampled")
	}
	result := fmt.Appendf(nil, "%.2f %d\n", time.Since(began).Seconds(), peak)
	if err := os.WriteFile(os.Args[1], result, 0o600); err != nil {
		log.Fatal(err)
	}
}

// run runs cmd to its end, and returns the largest sample.
func run(cmd *exec.Cmd) (peakKiB int, err error) {
	if err := cmd.Start(); err != nil {
		return 0, err
	}
	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait() }()
	for {
		select {
		case err := <-exited:
			return peakKiB, err
		case <-time.After(sampleInterval):
		}
		kib, err := anonymousKiB(cmd.Process.Pid)
		if err != nil {
			return 0, errors.Join(err, <-exited)
		}
		peakKiB = max(peakKiB, kib)
	}
}

// anonymousKiB returns the anonymous memory of a process, or 0 if it has exited.
func anonymousKiB(pid int) (kib int, err error) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if errors.Is(err, os.ErrNotExist) || errors.Is(err, syscall.ESRCH) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	_, value, isRunning := strings.Cut(string(status), "RssAnon:")
	if !isRunning {
		return 0, nil
	}
	_, err = fmt.Sscan(value, &kib)
	return kib, err
}
