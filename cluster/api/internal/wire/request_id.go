package wire

import (
	"encoding/binary"
	"math/rand/v2"
	"uuid"
)

// NewRequestID returns a random version 4 UUID in lower case. Request ids only identify requests in logs and are not
// secret, so they come from the runtime's ChaCha8 generator, which the operating system seeds.
func NewRequestID() string {
	var id uuid.UUID
	binary.LittleEndian.PutUint64(id[:8], rand.Uint64())
	binary.LittleEndian.PutUint64(id[8:], rand.Uint64())
	id[6] = id[6]&0x0f | 0x40
	id[8] = id[8]&0x3f | 0x80
	return id.String()
}
