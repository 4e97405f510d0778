package crypto

import "bytes"

// MaxHeaderBytes is the maximum length of a blob's header.
const MaxHeaderBytes = blobFixedBytes + MaxRegionBytes + blobIDsBytes

// SearchHeaders calls found for each blob header in data, at any offset, with the offset of the header's end.
//
// A header has no magic number, so both ids must also be UUIDs of version 4, as all ids of a region are. Random data
// then matches about once in 25 terabytes.
func SearchHeaders(data []byte, found func(h Header, end int)) {
	for at := 0; ; at++ {
		skipped := bytes.IndexByte(data[at:], blobFormat)
		if skipped < 0 {
			return
		}
		at += skipped
		if header := leadingHeader(data[at:]); header != nil {
			found(decodeHeader(header), at+len(header))
		}
	}
}

// leadingHeader returns the header at the start of b, or nil. The caller has checked the format.
func leadingHeader(b []byte) []byte {
	if len(b) < blobFixedBytes || b[2]&^flagText != 0 || Algorithm(b[1]).Kind() != KindCipher {
		return nil
	}
	ids := blobFixedBytes + int(b[3])
	end := ids + blobIDsBytes
	if len(b) < end || !isRandomUUID(b[ids:]) || !isRandomUUID(b[ids+16:]) || !ValidRegion(b[blobFixedBytes:ids]) {
		return nil
	}
	return b[:end]
}

// isRandomUUID reports whether b starts with a UUID that has the version and the variant of newUUID.
func isRandomUUID(b []byte) bool { return b[6]&0xf0 == 0x40 && b[8]&0xc0 == 0x80 }
