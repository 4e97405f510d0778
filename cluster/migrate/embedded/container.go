package embedded

import (
	"bytes"
	"encoding/binary"
	"slices"
)

// signature is a pattern of bytes at a fixed offset.
type signature struct {
	offset int
	bytes  string
	free   string // for each of the first bytes, the bits that may have any value
}

// containers lists the signatures of archives, compressed data and database files. Such a value can show some
// ciphertexts and hide others, which it has compressed, escaped or split between pages.
//
// A database has millions of encrypted values and of texts, and none may match by chance. So a signature includes the
// fixed bits after a short magic number.
var containers = []signature{
	{offset: 257, bytes: "ustar\x00"},
	{offset: 257, bytes: "ustar  \x00"},
	{bytes: "PK\x03\x04\x00\x00", free: "\x00\x00\x00\x00\x7f\x1f"}, // zip
	{bytes: "7z\xbc\xaf\x27\x1c"},
	{bytes: "\x1f\x8b\x08\x00\x00\x00\x00\x00\x00\x00", free: "\x00\x00\x00\x1f\xff\xff\xff\xff\x06\x1f"}, // gzip
	{bytes: "\x1f\x8b\x08\x00\x00\x00\x00\x00\x00\xff", free: "\x00\x00\x00\x1f\xff\xff\xff\xff\x06"},     // of any system
	{bytes: "\x28\xb5\x2f\xfd\x00", free: "\x00\x00\x00\x00\xe7"},                                         // zstd
	{bytes: "\x50\x2a\x4d\x18\x00\x00\x00\x00", free: "\x0f\x00\x00\x00\xff\xff\x0f"},                     // a skippable frame of zstd
	{bytes: "\x04\x22\x4d\x18\x40\x40", free: "\x00\x00\x00\x00\x3d\x30"},                                 // LZ4
	{bytes: "\xfd7zXZ\x00"},
	{offset: 4, bytes: "1AY&SY"}, // bzip2
	{bytes: "Rar!\x1a\x07"},
	{bytes: "PACK\x00\x00\x00"}, // git
	{offset: 4, bytes: " git bundle\n"},
	{offset: 16, bytes: "\xed\xda\x0c\xed\x02\x00"},                   // bbolt, as in etcd and Vault
	{bytes: "\x37\x7f\x06\x82\x00\x2d", free: "\x00\x00\x00\x01"},     // SQLite's write-ahead log
	{bytes: "PAR1\x15"},                                               // Parquet
	{bytes: "PARE\x15"},                                               // with an encrypted footer
	{bytes: "PAR1\x00\x00\x00\x00", free: "\x00\x00\x00\x00\xff\xff"}, // with an encrypted first column
	{bytes: "PARE\x00\x00\x00\x00", free: "\x00\x00\x00\x00\xff\xff"}, // with both
	{bytes: "REDIS00"},
	{bytes: "SQLite format 3\x00"},
	{bytes: "PGDMP\x01"},
	{bytes: "--\n-- PostgreSQL database"},
	{bytes: "-- MySQL dump"},
	{bytes: "-- MariaDB dump"},
	{bytes: "/*M!"}, // a newer dump of MariaDB
}

func (s *signature) matches(value []byte) bool {
	if len(value) < s.offset+len(s.bytes) {
		return false
	}
	for i := range len(s.bytes) {
		difference := value[s.offset+i] ^ s.bytes[i]
		if i < len(s.free) {
			difference &^= s.free[i]
		}
		if difference != 0 {
			return false
		}
	}
	return true
}

// IsContainer reports whether a value starts like an archive, compressed data or a database file.
func IsContainer(value []byte) bool {
	for i := range containers {
		if containers[i].matches(value) {
			return true
		}
	}
	return false
}

// WasContainer reports whether the value of the last Search is in a format that can hide further ciphertexts.
func (s *Scanner) WasContainer() bool { return IsContainer(s.Start()) }

// WasText reports whether the value of the last Search is text, in UTF-16 or any encoding that extends ASCII.
func (s *Scanner) WasText() bool { return !s.isBinary }

// hasBinary reports whether a part of the current value has a control character that no text has. The part must begin
// at an even offset.
func (s *Scanner) hasBinary(part []byte) bool {
	var order binary.ByteOrder
	switch {
	case bytes.HasPrefix(s.Start(), []byte("\xff\xfe")):
		order = binary.LittleEndian
	case bytes.HasPrefix(s.Start(), []byte("\xfe\xff")):
		order = binary.BigEndian
	default:
		return slices.ContainsFunc(part, func(c byte) bool { return c < '\a' })
	}
	for ; len(part) >= 2; part = part[2:] {
		if order.Uint16(part) < '\a' {
			return true
		}
	}
	return false
}

// Start returns the first MiB of the value of the last Search. It is valid until the next one.
func (s *Scanner) Start() []byte { return s.start.Bytes() }
