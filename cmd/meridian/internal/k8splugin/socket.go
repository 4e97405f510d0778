package k8splugin

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
)

// maxSocketPathBytes leaves room for the terminating zero in a socket address.
const maxSocketPathBytes = len(syscall.RawSockaddrUnix{}.Path) - 1

// CheckSocketPath returns an error if path cannot name the plugin's socket. Requiring an absolute path also rules out
// abstract sockets, to which every process may connect.
func CheckSocketPath(path string) error {
	switch {
	case !filepath.IsAbs(path) || filepath.Clean(path) != path:
		return fmt.Errorf("%q is not a plain absolute path, such as /var/lib/meridian-k8s-plugin/kms.sock", path)
	case len(path) > maxSocketPathBytes:
		return fmt.Errorf("the path has %d bytes, but that of a socket can have only %d", len(path), maxSocketPathBytes)
	}
	return nil
}

// lockSocket takes the lock that reserves a socket and its history for one plugin. Closing the file releases the lock.
// Without it, two plugins that start together could both find a stale socket, and one would remove the other's new one.
func lockSocket(socket string) (*os.File, error) {
	if err := os.MkdirAll(filepath.Dir(socket), 0o700); err != nil {
		return nil, err
	}
	file, err := os.OpenFile(socket+".lock", os.O_RDWR|os.O_CREATE|syscall.O_NOFOLLOW, 0o600)
	if err != nil {
		return nil, err
	}
	err = syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	switch {
	case err == nil:
		return file, nil
	case errors.Is(err, syscall.EWOULDBLOCK):
		err = fmt.Errorf("another plugin is using %s: stop it, or choose another socket", socket)
	default:
		err = fmt.Errorf("cannot lock %s: %w", file.Name(), err)
	}
	return nil, errors.Join(err, file.Close())
}

// listen creates a socket to which only its owner and root can connect. Closing the listener removes the socket.
func listen(ctx context.Context, path string) (net.Listener, error) {
	if err := removeStaleSocket(ctx, path); err != nil {
		return nil, err
	}
	config := net.ListenConfig{Control: restrictToOwner}
	return config.Listen(ctx, "unix", path)
}

// restrictToOwner sets the mode of a socket before it is bound, so that its file is never open to others. Only Linux
// supports this. Elsewhere the umask that the program sets has the same effect.
func restrictToOwner(_, _ string, conn syscall.RawConn) error {
	if runtime.GOOS != "linux" {
		return nil
	}
	var chmodErr error
	err := conn.Control(func(fd uintptr) { chmodErr = syscall.Fchmod(int(fd), 0o600) })
	return errors.Join(err, os.NewSyscallError("fchmod", chmodErr))
}

// removeStaleSocket removes a socket on which no process listens. Any other file at path is an error.
func removeStaleSocket(ctx context.Context, path string) error {
	info, err := os.Lstat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case info.Mode().Type() != fs.ModeSocket:
		return fmt.Errorf("%s exists and is not a socket: move it, or choose another socket", path)
	}
	conn, err := new(net.Dialer).DialContext(ctx, "unix", path)
	switch {
	case err == nil:
		err = fmt.Errorf("another process is listening on %s: stop it, or choose another socket", path)
		return errors.Join(err, conn.Close())
	case !errors.Is(err, syscall.ECONNREFUSED):
		return fmt.Errorf("cannot tell whether another process is using the socket: %w", err)
	}
	return os.Remove(path)
}
