//go:build !linux

package pagecache

import (
	"context"
	"log/slog"
)

// KeepLocked does nothing outside Linux.
func KeepLocked(context.Context, *slog.Logger, int64, ...string) {}
