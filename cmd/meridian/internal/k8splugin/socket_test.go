package k8splugin

import (
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"meridian/store/storetest/must"
)

func anyRegion() Region {
	return scriptedRegion{version: func() (string, error) { return firstUUID, nil }}
}

func TestSocketIsPrivateRegardlessOfTheUmask(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("elsewhere the socket relies on the program's umask")
	}
	socket := filepath.Join(filepath.Dir(socketPath(t)), "new", "kms.sock")
	defer syscall.Umask(syscall.Umask(0))
	startPlugin(t, anyRegion(), socket)
	for path, want := range map[string]os.FileMode{socket: 0o600, filepath.Dir(socket): 0o700} {
		info, err := os.Stat(path)
		must.OK(t, err)
		if info.Mode().Perm() != want {
			t.Errorf("%s has the mode %s, want %s", path, info.Mode().Perm(), want)
		}
	}
}

func leaveStaleSocket(t *testing.T, path string) {
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: path})
	must.OK(t, err)
	listener.SetUnlinkOnClose(false)
	must.OK(t, listener.Close())
}

func TestStaleSocketIsReplaced(t *testing.T) {
	socket := socketPath(t)
	leaveStaleSocket(t, socket)
	if _, err := startPlugin(t, anyRegion(), socket).Status(patient(t), nil); err != nil {
		t.Error(err)
	}
}

func TestFailedStartKeepsTheFileAtTheSocketsPath(t *testing.T) {
	for _, test := range []struct {
		name, want string
		create     func(t *testing.T, path string)
	}{
		{"a file", "is not a socket", func(t *testing.T, path string) { must.OK(t, os.WriteFile(path, nil, 0o600)) }},
		{"a directory", "is not a socket", func(t *testing.T, path string) { must.OK(t, os.Mkdir(path, 0o700)) }},
		{"a link to a stale socket", "is not a socket", func(t *testing.T, path string) {
			leaveStaleSocket(t, path+"2")
			must.OK(t, os.Symlink(path+"2", path))
		}},
		{"a live socket", "another process is listening", func(t *testing.T, path string) {
			listener, err := net.Listen("unix", path)
			must.OK(t, err)
			t.Cleanup(func() { must.OK(t, listener.Close()) })
		}},
		{"a live datagram socket", "cannot tell whether", func(t *testing.T, path string) {
			conn, err := net.ListenPacket("unixgram", path)
			must.OK(t, err)
			t.Cleanup(func() { must.OK(t, conn.Close()) })
		}},
		{"another plugin", "another plugin", func(t *testing.T, path string) { startPlugin(t, anyRegion(), path) }},
		{"a corrupt history", "line 2 is not", func(t *testing.T, path string) {
			leaveStaleSocket(t, path)
			must.OK(t, os.WriteFile(path+".history", []byte(firstVersion+"\ndamaged\n"), 0o600))
		}},
	} {
		t.Run(test.name, func(t *testing.T) {
			socket := socketPath(t)
			test.create(t, socket)
			before, err := os.Lstat(socket)
			must.OK(t, err)
			_, err = Start(t.Context(), Config{Socket: socket})
			if err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("got the error %v, want %q", err, test.want)
			}
			after, err := os.Lstat(socket)
			if err != nil || !os.SameFile(before, after) {
				t.Errorf("the file was removed or replaced: %v", err)
			}
		})
	}
}

// A start fails because the ops port is in use. A second plugin must then be able to use the same socket path.
func TestFailedStartReleasesTheSocket(t *testing.T) {
	socket := socketPath(t)
	busy, _ := hangingNode(t)
	if _, err := Start(t.Context(), Config{Socket: socket, OpsAddress: busy.Addr().String()}); err == nil {
		t.Fatal("the plugin started on a port that is in use")
	}
	startPlugin(t, anyRegion(), socket)
}

func TestSocketPathMustBeAbsoluteAndShortEnough(t *testing.T) {
	longest := socketPath(t)
	longest += strings.Repeat("x", maxSocketPathBytes-len(longest))
	startPlugin(t, anyRegion(), longest)
	for _, path := range []string{longest + "x", "", "kms.sock", "@kms", "unix:///run/kms.sock", "/run/kms/"} {
		if CheckSocketPath(path) == nil {
			t.Errorf("%q is accepted", path)
		}
	}
}
