package journal

import (
	"sync"
	"testing"
)

// Polling whether a run is in progress never makes a run fail to lock its journal.
func TestStatusPollingDoesNotBlockARun(t *testing.T) {
	path, _, _ := writeJournal(t)
	stop := make(chan struct{})
	var pollers sync.WaitGroup
	for range 4 {
		pollers.Go(func() {
			for {
				select {
				case <-stop:
					return
				default:
				}
				if isInProgress(path) == nil {
					t.Error("isInProgress could not determine the run's status")
					return
				}
			}
		})
	}
	for i := range 2000 {
		j, _, err := Open(path, testHeader)
		if err != nil {
			t.Errorf("start %d: %v", i, err)
			break
		}
		if err := j.Close(); err != nil {
			t.Error(err)
		}
	}
	close(stop)
	pollers.Wait()
}
