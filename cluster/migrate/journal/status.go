package journal

import (
	"fmt"
	"os"
	"time"

	"meridian/cluster/base/disk"
)

// RunStatus says whether a process is working on a run, as far as the operating system can tell.
type RunStatus struct {
	// InProgress is true if a process has the journal open for a run, and nil if that is unknown.
	InProgress *bool `json:"under_way,omitempty"`
	// CheckpointAge is the age of the last checkpoint in seconds. It is nil if no run is in progress or there is no
	// checkpoint.
	CheckpointAge *int64 `json:"checkpoint_age_seconds,omitempty"`
}

// Observe reads a journal like [EachFailure] and also reports whether the run is in progress. It takes no lock, so it
// cannot disturb a run that is starting.
func Observe(path string, each func(Failure) error) (header Header, history History, status RunStatus, err error) {
	status.InProgress = isInProgress(path) // first, so that a run that finishes meanwhile is seen as done
	header, history, err = EachFailure(path, each)
	if running := status.InProgress; err == nil && running != nil && *running {
		if last := history.lastCheckpointTime(); !last.IsZero() {
			// the writer's clock may be ahead
			status.CheckpointAge = new(max(int64(time.Since(last)/time.Second), 0))
		}
	}
	return header, history, status, err
}

// isInProgress reports whether a run has the journal open. It returns nil if that is unknown.
func isInProgress(path string) *bool {
	file, err := os.Open(path)
	if err != nil {
		return nil
	}
	defer file.Close()
	locked, known := disk.IsLockAdvertised(file)
	if !known {
		return nil
	}
	return &locked
}

// DescribeUnfinished describes the state of a run that is not done, for the user.
func (p RunStatus) DescribeUnfinished() string {
	switch {
	case p.InProgress == nil:
		return "not done: run the same command to resume"
	case !*p.InProgress:
		return "stopped before it was done: run the same command to resume"
	case p.CheckpointAge == nil:
		return "in progress, no checkpoint yet"
	}
	return fmt.Sprintf(
		"in progress, last checkpoint %s ago", time.Duration(*p.CheckpointAge)*time.Second,
	)
}
