package main

import (
	"archive/tar"
	"compress/gzip"
	"errors"
	"io"
	"strings"
	"time"
)

// file is an entry of an archive, a package or an image.
type file struct {
	path    string // relative; a directory ends in a slash
	mode    int64
	owner   int // the user and group id
	content []byte
	link    string // the target, if the entry is a symbolic link
}

// agePlugin is the name under which the binary serves as a plugin of age.
const agePlugin = "age-plugin-meridian"

func (f file) isDir() bool { return strings.HasSuffix(f.path, "/") }

// below returns a copy of the list with the prefix added to each path.
func below(prefix string, list []file) []file {
	var moved []file
	for _, f := range list {
		f.path = prefix + f.path
		moved = append(moved, f)
	}
	return moved
}

// writeArchive writes the archive for hosts without a package manager. It lacks the unit of a node, because the binary
// embeds that.
func writeArchive(w io.Writer, b *build) error {
	pluginUnit, unitErr := b.readDeployFile("systemd/meridian-k8s-plugin.service")
	pod, podErr := b.readDeployFile("kubernetes/meridian-k8s-plugin.yaml")
	auditUnit, auditErr := b.readDeployFile("systemd/meridian-audit@.service")
	if err := errors.Join(unitErr, podErr, auditErr); err != nil {
		return err
	}
	list := []file{
		{path: "meridian", mode: 0o755, content: b.binary},
		{path: agePlugin, mode: 0o777, link: "meridian"},
		{path: "LICENSE", mode: 0o644, content: b.license},
		{path: "THIRD_PARTY_LICENSES", mode: 0o644, content: b.thirdParty},
		{path: "meridian-audit@.service", mode: 0o644, content: auditUnit},
		{path: "meridian-k8s-plugin.service", mode: 0o644, content: pluginUnit},
		{path: "meridian-k8s-plugin.yaml", mode: 0o644, content: pod},
	}
	for _, shell := range shells {
		list = append(list, file{path: "completions/meridian." + shell, mode: 0o644, content: b.completions[shell]})
	}
	list = append(list, b.manual...)
	list = append(list, below("man1/", b.manPages)...)
	compressed := gzip.NewWriter(w)
	return errors.Join(writeTar(compressed, below(b.name()+"/", list), b.date), compressed.Close())
}

// writeTar writes the files in the given order, all with the same modification time.
func writeTar(w io.Writer, files []file, date time.Time) error {
	archive := tar.NewWriter(w)
	for _, f := range files {
		header := &tar.Header{
			Typeflag: tar.TypeReg, Name: f.path, Size: int64(len(f.content)),
			Mode: f.mode, Uid: f.owner, Gid: f.owner, ModTime: date,
		}
		if f.isDir() {
			header.Typeflag = tar.TypeDir
		}
		if f.link != "" {
			header.Typeflag = tar.TypeSymlink
			header.Linkname = f.link
		}
		if err := archive.WriteHeader(header); err != nil {
			return err
		}
		if _, err := archive.Write(f.content); err != nil {
			return err
		}
	}
	return archive.Close()
}
