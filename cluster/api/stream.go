package api

import (
	"errors"
	"io"
	"log/slog"
	"net/http"
	"time"

	"meridian/cluster/api/actions"
)

const (
	// sendStall takes the place of the limit on a whole answer.
	sendStall = time.Minute
)

// send answers with a backup. One that fails on the way does not end as an answer does, so that no client takes it for whole.
func (s *Server) send(w http.ResponseWriter, requestID string, backup io.ReadCloser) {
	defer backup.Close()
	h := w.Header()
	h["Content-Type"], h["Cache-Control"], h["X-Acs-Request-Id"] = []string{actions.BackupType}, noStore, []string{requestID}
	h["X-Meridian-Region"], h["X-Meridian-Node"] = s.region, s.node
	sent, err := io.Copy(patientWriter{w}, backup)
	if err != nil {
		s.cfg.Logger.Warn("a backup was broken off", slog.String("event", "api.backup_failed"), slog.String("request_id", requestID), slog.String("error", err.Error()))
		panic(http.ErrAbortHandler)
	}
	s.cfg.Logger.Info("a backup was sent", slog.String("event", "api.backup_sent"), slog.String("request_id", requestID), slog.Int64("bytes", sent))
}

type patientWriter struct{ to http.ResponseWriter }

func (p patientWriter) Write(b []byte) (int, error) {
	if err := http.NewResponseController(p.to).SetWriteDeadline(time.Now().Add(sendStall)); err != nil && !errors.Is(err, http.ErrNotSupported) {
		return 0, err
	}
	return p.to.Write(b)
}
