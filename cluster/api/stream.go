package api

import (
	"errors"
	"io"
	"log/slog"
	"net/http"
	"time"

	"meridian/cluster/api/actions"
	"meridian/cluster/backup"
)

// streamWriteTimeout bounds each write of a streamed response. It replaces the timeout for the whole response.
const streamWriteTimeout = time.Minute

// streamBackup streams a backup as the response, and closes the backup. If the copy fails, it panics with
// http.ErrAbortHandler, so that the client cannot mistake a partial backup for a complete one.
func (s *Server) streamBackup(w http.ResponseWriter, requestID string, stream io.ReadCloser) {
	defer stream.Close()
	h := w.Header()
	h["Content-Type"] = []string{actions.BackupContentType}
	h["Cache-Control"] = noStore
	h["X-Acs-Request-Id"] = []string{requestID}
	h["X-Meridian-Region"] = s.region
	h["X-Meridian-Node"] = s.node
	sent, err := io.Copy(deadlineWriter{w}, stream)
	if err != nil {
		s.cfg.Logger.Warn(
			"backup download aborted", slog.String("event", "api.backup_failed"), slog.String("request_id", requestID),
			slog.String("error", err.Error()),
		)
		if aborted, ok := errors.AsType[*backup.AbortError](err); ok {
			// The connection is broken next, whether or not the client gets the reason.
			_, _ = deadlineWriter{w}.Write(aborted.Notice())
			_ = http.NewResponseController(w).Flush()
		}
		panic(http.ErrAbortHandler)
	}
	s.cfg.Logger.Info(
		"backup sent", slog.String("event", "api.backup_sent"), slog.String("request_id", requestID),
		slog.Int64("bytes", sent),
	)
}

// deadlineWriter extends the write deadline before each write.
type deadlineWriter struct{ to http.ResponseWriter }

func (p deadlineWriter) Write(b []byte) (int, error) {
	err := http.NewResponseController(p.to).SetWriteDeadline(time.Now().Add(streamWriteTimeout))
	if err != nil && !errors.Is(err, http.ErrNotSupported) {
		return 0, err
	}
	return p.to.Write(b)
}
