package crypto

import (
	"io/fs"
	"os"
	"path/filepath"

	"meridian/crypto/internal/filegroup"
)

// IsPrivateFile reports whether the permissions of a file or directory are safe for a secret. They are in three cases:
//
//   - Only the owner has access, whoever that is.
//   - Root owns the file, one of the process's groups may read it, and the process does not run as root. Kubernetes
//     mounts a Secret in this way.
//   - One of the process's groups has the same access as the owner, and no other account of the host is in that group.
//     The fsGroup of a pod does this to the files of a volume. This case applies only on Linux.
func IsPrivateFile(info fs.FileInfo) bool {
	return info.Mode().Perm()&0o077 == 0 || filegroup.IsTrusted(info)
}

// IsSystemdCredential reports whether a file is one of the credentials that systemd passes to this service. systemd
// grants the service's user access with an ACL, which shows as mode 0440.
func IsSystemdCredential(path string, info fs.FileInfo) bool {
	dir := os.Getenv("CREDENTIALS_DIRECTORY")
	return dir != "" && filepath.Dir(path) == filepath.Clean(dir) && info.Mode().Perm()&^0o440 == 0
}
