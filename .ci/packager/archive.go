package main

import (
	"archive/tar"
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
}

// writeTar writes the files in the given order, all with the same modification time.
func writeTar(w io.Writer, files []file, date time.Time) error {
	archive := tar.NewWriter(w)
	for _, f := range files {
		header := &tar.Header{
			Typeflag: tar.TypeReg, Name: f.path, Size: int64(len(f.content)),
			Mode: f.mode, Uid: f.owner, Gid: f.owner, ModTime: date,
		}
		if strings.HasSuffix(f.path, "/") {
			header.Typeflag = tar.TypeDir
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
