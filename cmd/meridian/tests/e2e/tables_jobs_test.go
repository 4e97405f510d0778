//go:build databases

package e2e

import (
	"errors"
	"strings"
	"sync"
	"time"
)

// tableJob is a job that runs during a search. In its SQL, THIS is a table that the search has not read yet, and
// EARLIER an empty one like it that the search has read.
type tableJob struct {
	name        string
	before, run []string
}

// tableJobs returns jobs that take rows out of the way of a search.
func tableJobs(kind string) []tableJob {
	const copyRows = "INSERT INTO EARLIER (id, prose, v) SELECT id, prose, v FROM THIS"
	detach := tableJob{"detach", []string{
		"CREATE TABLE THIS_root (LIKE THIS) PARTITION BY RANGE (id)", "ALTER TABLE THIS_root ATTACH PARTITION THIS DEFAULT",
	}, []string{"ALTER TABLE THIS_root DETACH PARTITION THIS"}}
	if kind != "postgres" {
		detach = tableJob{
			"detach", []string{"ALTER TABLE THIS PARTITION BY HASH (id) PARTITIONS 1"},
			[]string{"ALTER TABLE THIS EXCHANGE PARTITION p0 WITH TABLE EARLIER"},
		}
	}
	return []tableJob{
		{name: "none"},
		{name: "move", run: []string{copyRows, "DELETE FROM THIS"}},
		{name: "move and empty", run: []string{copyRows, "TRUNCATE THIS"}},
		{name: "move and drop", run: []string{copyRows, "DROP TABLE THIS"}},
		{name: "rename", run: []string{"ALTER TABLE THIS RENAME TO THIS_old", "CREATE TABLE THIS (id int, v text)"}},
		detach,
	}
}

// duringSearch calls search, which must search the database. It holds that up at the table app_gate, which sorts
// between app_archive and app_keys, and runs the statements meanwhile.
func (s *databaseServer) duringSearch(statements []string, search func()) {
	s.t.Helper()
	gate := strings.Replace(s.table(), "app_keys", "app_gate", 1)
	lock := "LOCK TABLES " + gate + " WRITE"
	unlock := "UNLOCK TABLES"
	waiting := "SELECT count(*) > 0 FROM information_schema.processlist " +
		"WHERE state LIKE 'Waiting for table%' AND info LIKE '%app_gate%'"
	if s.kind == "postgres" {
		lock = "BEGIN; LOCK " + gate
		unlock = "COMMIT"
		waiting = "SELECT count(*) > 0 FROM pg_locks WHERE NOT granted"
	}
	s.exec("CREATE TABLE IF NOT EXISTS " + gate + " (v text)")
	ctx := s.t.Context()
	holder, err := s.db.Conn(ctx)
	s.must(err)
	_, err = holder.ExecContext(ctx, lock)
	s.must(err)
	ended := make(chan struct{})
	runJob := func() error {
		for isWaiting := false; !isWaiting; {
			select {
			case <-ended:
				return errors.New("the search has ended without waiting for " + gate)
			case <-time.After(5 * time.Millisecond):
			}
			if err := s.db.QueryRowContext(ctx, waiting).Scan(&isWaiting); err != nil {
				return err
			}
		}
		for _, statement := range statements {
			if _, err := s.db.ExecContext(ctx, statement); err != nil {
				return err
			}
		}
		return nil
	}
	var job sync.WaitGroup
	defer job.Wait()
	defer close(ended)
	job.Go(func() {
		jobErr := runJob()
		_, unlockErr := holder.ExecContext(ctx, unlock)
		if err := errors.Join(jobErr, unlockErr, holder.Close()); err != nil {
			s.t.Errorf("the job %q: %v", statements, err)
		}
	})
	search()
}
