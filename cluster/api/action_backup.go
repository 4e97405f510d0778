package api

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"time"
)

const (
	backupType    = "application/octet-stream"
	backupsAtOnce = 2
	// sendStall takes the place of the server's limit on a whole answer.
	sendStall = time.Minute
)

func handleSaveBackup(ctx context.Context, c *Call) (err error) {
	if err := c.authorizeContainer(); err != nil {
		return err
	}
	if s := c.server; s.backups.Add(1) > backupsAtOnce {
		err = errThrottled("this node is sending as many backups as it may", time.Second)
	} else {
		c.stream, err = s.cfg.Backend.Backups().Open(ctx, strings.EqualFold(c.value("AllowStale"), "true"))
	}
	if err != nil {
		c.server.backups.Add(-1)
	}
	return err
}

// send answers with a backup. One that fails on the way does not end as an answer does, so that no client takes it for whole.
func (s *Server) send(w http.ResponseWriter, requestID string, backup io.ReadCloser) {
	defer s.backups.Add(-1)
	defer backup.Close()
	h := w.Header()
	h["Content-Type"], h["Cache-Control"], h["X-Acs-Request-Id"] = []string{backupType}, noStore, []string{requestID}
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
