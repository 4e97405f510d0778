package journal

import (
	"sync"
	"testing"
)

// Looking at a journal never keeps a run from having it.
func TestPulseDisturbsNoRun(t *testing.T) {
	path, _, _ := writeJournal(t)
	stop := make(chan struct{})
	var lookers sync.WaitGroup
	for range 4 {
		lookers.Go(func() {
			for {
				select {
				case <-stop:
					return
				default:
				}
				if isInProgress(path) == nil {
					t.Error("nobody knows")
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
	lookers.Wait()
}
