package boltfile

import (
	"bytes"
	"encoding/binary"
	"hash/fnv"
	"io"
	"unsafe"

	"go.etcd.io/bbolt"
)

// The layout of bbolt's pages, in the machine's byte order:
//
//	page:           u64(id) u16(type) u16(count) u32(overflow pages), then the content
//	branch element: u32(offset of the key) u32(key length) u64(child page)
//	leaf element:   u32(flags) u32(offset of the key) u32(key length) u32(value length)
//	bucket value:   u64(root page) u64(sequence), then an inline leaf page if the root page is 0
//	free list:      u64(page) for each; if count is longFreelist, the first number is the real count
//
// A branch or leaf page holds its elements, and then their keys and values without gaps. Offsets count from the
// element.
const (
	headerBytes  = 16
	elementBytes = 16
	bucketBytes  = 16

	branchType   = 0x01
	leafType     = 0x02
	freelistType = 0x10
	bucketFlag   = 0x01
	longFreelist = 0xFFFF

	metaPages       = 2
	metaPageSizeAt  = 8 // offsets in a meta page's content
	metaRootAt      = 16
	metaFreelistAt  = 32
	metaPageCountAt = 40
	metaTxIDAt      = 48
	metaChecksumAt  = 56
	metaBytes       = 64
	noFreelist      = ^uint64(0)
)

func u16(b []byte) uint64 { return uint64(binary.NativeEndian.Uint16(b)) }
func u32(b []byte) uint64 { return uint64(binary.NativeEndian.Uint32(b)) }
func u64(b []byte) uint64 { return binary.NativeEndian.Uint64(b) }

// Pages gives access to the committed pages that a transaction sees. It is valid until the transaction ends or begins
// to commit, and is safe for concurrent use.
type Pages struct {
	data     []byte            // bbolt's mapping of the file, up to the last page
	file     *io.SectionReader // replaces data, after ReadPages
	spare    []page            // buffers of one page each, for reading from file
	pageSize uint64
	root     uint64 // the root page of the tree of buckets
	freelist uint64 // the free list's page, or noFreelist

	validBranches map[uint64]bool // nil without CheckWholeBranches
	prefaulted    map[uint64]bool // nil without Prefault
	leafGrowth    uint64          // 0 outside CheckOrder
}

// PagesOf returns the pages of a transaction that has written nothing yet. If later commits have overwritten the
// transaction's meta page, the free list is unknown and the checks skip it. Call it under Guard.
func PagesOf(tx *bbolt.Tx) *Pages {
	info := tx.DB().Info()
	p := &Pages{
		data:     unsafe.Slice((*byte)(unsafe.Add(nil, info.Data)), tx.Size()),
		pageSize: uint64(info.PageSize),
		root:     uint64(tx.Cursor().Bucket().Root()),
		freelist: noFreelist,
	}
	committed := uint64(tx.ID())
	if tx.Writable() {
		committed--
	}
	for id := range uint64(metaPages) {
		// A commit may rewrite the page at any time, so read it only once. A torn copy fails the checksum.
		meta := copyMeta(p.data[id*p.pageSize+headerBytes:])
		if u64(meta[metaTxIDAt:]) == committed && isValidMeta(meta[:]) {
			p.freelist = u64(meta[metaFreelistAt:])
		}
	}
	return p
}

// copyMeta copies a meta page out of the mapping. If it were inlined, the compiler could read the copy's fields from the
// mapping again, because it assumes that nothing else writes there. Go 1.27 does so.
//
//go:noinline
func copyMeta(mapped []byte) [metaBytes]byte { return [metaBytes]byte(mapped) }

func isValidMeta(meta []byte) bool {
	sum := fnv.New64a()
	sum.Write(meta[:metaChecksumAt])
	return u64(meta[metaChecksumAt:]) == sum.Sum64()
}

// ReadPages returns the pages of a copy that bbolt's Tx.WriteTo has written. The copy may be part of a larger file, which
// bbolt itself could not open. The result is not safe for concurrent use.
func ReadPages(file *io.SectionReader) (*Pages, error) {
	if file.Size() < minFileBytes {
		return nil, corruptf("the copy is truncated to %d bytes", file.Size())
	}
	meta := make([]byte, metaBytes)
	if _, err := file.ReadAt(meta, headerBytes); err != nil { // in a copy, the first meta page is the newer one
		return nil, err
	}
	p := &Pages{
		file:     file,
		pageSize: u32(meta[metaPageSizeAt:]),
		root:     u64(meta[metaRootAt:]),
		freelist: u64(meta[metaFreelistAt:]),
	}
	if !isValidMeta(meta) || p.pageSize < minFileBytes/metaPages || p.count() != u64(meta[metaPageCountAt:]) {
		return nil, corruptf("no valid meta page")
	}
	return p, nil
}

// CheckWholeBranches makes later checks verify every element of the branch pages on their paths, which [InspectRoot]
// has not done. p is then no longer safe for concurrent use.
func (p *Pages) CheckWholeBranches() { p.validBranches = map[uint64]bool{} }

// Prefault makes later checks read each page in a system call before they access it. A page fault that waits for a
// paused device stops the whole process at the next garbage collection, but a system call blocks only its goroutine.
// p is then no longer safe for concurrent use.
func (p *Pages) Prefault() { p.prefaulted = map[uint64]bool{} }

// load prefaults the pages from id up to end, if Prefault was called.
func (p *Pages) load(id, end uint64) {
	if p.prefaulted != nil && id < end && !p.prefaulted[id] {
		p.prefaulted[id] = true
		prefault(p.data[id*p.pageSize : end*p.pageSize])
	}
}

// HasFreelist reports whether the file stores its free list.
func (p *Pages) HasFreelist() bool { return p.freelist != noFreelist }

func (p *Pages) count() uint64 {
	if p.file != nil {
		return uint64(p.file.Size()) / p.pageSize
	}
	return uint64(len(p.data)) / p.pageSize
}

// A page is the bytes of a page and its overflow pages, or of an inline page.
type page []byte

func (p page) kind() uint64 { return u16(p[8:]) }
func (p page) count() int   { return int(u16(p[10:])) }

// span returns where the key of element i begins, where its value begins, and where that ends.
func (p page) span(i int) (key, value, end uint64) {
	at := uint64(headerBytes + i*elementBytes)
	if p.kind() == branchType {
		key = at + u32(p[at:])
		value = key + u32(p[at+4:])
		return key, value, value
	}
	key = at + u32(p[at+4:])
	value = key + u32(p[at+8:])
	return key, value, value + u32(p[at+12:])
}

func (p page) key(i int) []byte {
	key, value, _ := p.span(i)
	return p[key:value]
}

func (p page) value(i int) []byte {
	_, value, end := p.span(i)
	return p[value:end]
}

func (p page) flags(i int) uint64 { return u32(p[headerBytes+i*elementBytes:]) }
func (p page) child(i int) uint64 { return u64(p[headerBytes+i*elementBytes+8:]) }

// hasSize reports whether the content of a branch or leaf page ends within the last slack bytes of p.
func (p page) hasSize(slack uint64) bool {
	end := uint64(headerBytes + p.count()*elementBytes)
	if p.count() > 0 && end <= uint64(len(p)) {
		_, _, end = p.span(p.count() - 1)
	}
	return end <= uint64(len(p)) && uint64(len(p))-end <= slack
}

// hasValidElements reports whether the keys and values follow each other without gaps, and all flags are known.
func (p page) hasValidElements() bool {
	if p.count() == 0 { // bbolt pads a page with zeros, so an element here shows that the count is wrong
		return len(p) < headerBytes+elementBytes || u64(p[headerBytes:]) == 0
	}
	next := uint64(headerBytes + p.count()*elementBytes)
	for i := range p.count() {
		key, value, end := p.span(i)
		if key != next || value == key || p.kind() == leafType && p.flags(i) > bucketFlag {
			return false
		}
		next = end
	}
	return true
}

// page returns a page whose header has the right id, and which ends within the file.
func (p *Pages) page(id uint64) (page, error) {
	if id < metaPages || id >= p.count() {
		return nil, corruptf("a reference to page %d, but the file has %d pages", id, p.count())
	}
	p.load(id, id+1)
	first, err := p.read(id, id+1)
	if err != nil {
		return nil, err
	}
	end := id + 1 + u32(first[12:])
	if u64(first) != id || end > p.count() {
		return nil, corruptf("page %d has an invalid header", id)
	}
	if end == id+1 {
		return first, nil
	}
	p.load(id+1, end)
	return p.read(id, end)
}

// read returns the pages from id up to end.
func (p *Pages) read(id, end uint64) (page, error) {
	if p.file == nil {
		return p.data[id*p.pageSize : end*p.pageSize : end*p.pageSize], nil
	}
	size := (end - id) * p.pageSize
	if size > maxReadBytes {
		return nil, corruptf("page %d has an invalid header", id)
	}
	var content page
	if last := len(p.spare) - 1; last >= 0 && size == p.pageSize {
		content = p.spare[last]
		p.spare = p.spare[:last]
	} else {
		content = make(page, size)
	}
	_, err := p.file.ReadAt(content, int64(id*p.pageSize))
	return content, err
}

// release lets read reuse the memory of a page that is no longer needed.
func (p *Pages) release(content page) {
	if p.file != nil && uint64(len(content)) == p.pageSize {
		p.spare = append(p.spare, content)
	}
}

// maxReadBytes keeps a damaged overflow count from exhausting the memory. It allows for a free list of 32 GiB.
const maxReadBytes = 64 << 20

// treePage returns a branch or leaf page whose overflow count matches its content. It verifies the elements of a leaf
// only, so that a lookup stays cheap. first is the page's key in its parent, or nil for a root. It must be the page's
// first key, by which a write finds the reference to replace. Only a root can be empty.
func (p *Pages) treePage(id uint64, first []byte) (page, error) {
	page, err := p.page(id)
	if err != nil {
		return nil, err
	}
	isBranch := page.kind() == branchType && page.count() > 0
	if !isBranch && page.kind() != leafType || !page.hasSize(p.pageSize-1) || !isBranch && !page.hasValidElements() {
		return nil, corruptf("page %d is not a valid branch or leaf page", id)
	}
	if isBranch && p.validBranches != nil && !p.validBranches[id] {
		if !page.hasValidElements() || !page.isOrdered(nil) {
			return nil, corruptf("page %d has invalid keys", id)
		}
		p.validBranches[id] = true
	}
	if p.leafGrowth > 0 && !isBranch && page.hasSize(p.leafGrowth) && !page.isOrdered(nil) {
		return nil, corruptf("page %d has invalid keys", id)
	}
	if first != nil && (page.count() == 0 || !bytes.Equal(page.key(0), first)) {
		return nil, corruptf("page %d does not match its parent", id)
	}
	return page, nil
}
