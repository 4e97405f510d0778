package embedded

import (
	"bytes"
	"slices"
)

// containers lists the signatures of archives, compressed data and database files. Such a value can show some
// ciphertexts and hide others, which it has compressed, escaped or split between pages.
var containers = []struct {
	offset    int
	signature string
}{
	{257, "ustar"},
	{0, "PK\x03\x04"}, // zip
	{0, "7z\xbc\xaf"},
	{0, "\x1f\x8b\x08"},     // gzip
	{0, "\x28\xb5\x2f\xfd"}, // zstd
	{0, "\x04\x22\x4d\x18"}, // LZ4
	{0, "\xfd7zXZ"},
	{4, "1AY&SY"}, // bzip2
	{0, "Rar!\x1a"},
	{0, "PACK\x00"}, // git
	{4, " git bundle\n"},
	{16, "\xed\xda\x0c\xed"}, // bbolt, as in etcd and Vault
	{0, "\x37\x7f\x06"},      // SQLite's write-ahead log
	{0, "PAR1"},              // Parquet
	{0, "REDIS0"},
	{0, "SQLite format 3"},
	{0, "PGDMP"},
	{0, "--\n-- PostgreSQL database"},
	{1, "\x2a\x4d\x18"}, // a skippable frame of zstd
	{0, "-- MySQL dump"},
	{0, "-- MariaDB dump"},
	{0, "/*M!"}, // a newer dump of MariaDB
}

// WasContainer reports whether the value of the last Search is in a format that can hide further ciphertexts.
func (s *Scanner) WasContainer() bool {
	start := s.start.Bytes()
	for _, c := range containers {
		if len(start) > c.offset && bytes.HasPrefix(start[c.offset:], []byte(c.signature)) {
			return true
		}
	}
	return false
}

// WasText reports whether the value of the last Search starts with text, in any encoding that extends ASCII.
func (s *Scanner) WasText() bool {
	return !slices.ContainsFunc(s.Start(), func(c byte) bool { return c < '\a' })
}

// Start returns the first MiB of the value of the last Search. It is valid until the next one.
func (s *Scanner) Start() []byte { return s.start.Bytes() }
