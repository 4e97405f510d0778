package crypto

import "io/fs"

// IsPrivateFile reports whether a file's permissions are safe for a secret. Either only the owner has access, whoever
// that is, or root owns the file and one of the process's groups has read-only access. The second case is how
// Kubernetes provides secrets to pods, and counts only if the process does not run as root.
func IsPrivateFile(info fs.FileInfo) bool {
	return info.Mode().Perm()&0o077 == 0 || isSharedByRoot(info)
}
