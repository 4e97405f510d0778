package daemon

import (
	"context"
	"os"
	"strconv"
	"strings"
	"syscall"

	"meridian/cmd/meridian/internal/cli/process"
)

// openParentPipe opens the inherited pipe that text describes as FD:INODE. It returns nil if the descriptor is not that
// pipe, as when a server that was restarted by hand has the environment variable but not the pipe.
func openParentPipe(text string) *os.File {
	fdText, inodeText, ok := strings.Cut(text, ":")
	fd, fdErr := strconv.Atoi(fdText)
	inode, inodeErr := strconv.ParseUint(inodeText, 10, 64)
	if !ok || fdErr != nil || inodeErr != nil || fd < 3 {
		return nil
	}
	var st syscall.Stat_t
	if err := syscall.Fstat(fd, &st); err != nil || st.Mode&syscall.S_IFMT != syscall.S_IFIFO || st.Ino != inode {
		return nil
	}
	return os.NewFile(uintptr(fd), "parent")
}

// watchParent returns a context that is canceled when the parent process exits. This works only if the parent passed a
// pipe for the purpose, as `meridian dev` and the tests do; otherwise ctx is returned unchanged.
func (s *server) watchParent(ctx context.Context) context.Context {
	pipe := openParentPipe(os.Getenv(process.ParentPipe))
	if pipe == nil {
		return ctx
	}
	ctx, cancel := context.WithCancel(ctx)
	// The goroutine is not waited for: it runs until the pipe closes or the process exits.
	go func() {
		_, _ = pipe.Read(make([]byte, 1)) // the parent never writes, so this returns at EOF
		s.log.Warn("The parent process has exited; stopping the server.", "event", "parent_gone")
		cancel()
	}()
	return ctx
}
