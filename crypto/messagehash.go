package crypto

import (
	"hash"
	"slices"

	"github.com/emmansun/gmsm/sm2"
	"github.com/emmansun/gmsm/sm3"
)

// sm2UserID is the default user id in the computation of Z(A) (GM/T 0009 section 10).
const sm2UserID = "1234567812345678"

// NewHash returns the hash that computes the digest of a message for a signature scheme. That is the scheme's Hash,
// except for SM2DSA, where it is SM3 with the key's Z(A) already written (GB/T 32918.2 section 6.1). It can fail with
// [ErrScheme], also if the scheme signs the message itself, or with [ErrNotApproved].
func (p *PublicKey) NewHash(s SignatureScheme) (hash.Hash, error) {
	if !slices.Contains(p.algorithm.info().signature, s) || s.DigestBytes() == 0 {
		return nil, ErrScheme
	}
	if err := s.Available(); err != nil {
		return nil, err
	}
	impl, ok := p.impl.(*sm2Public)
	if !ok {
		return s.Hash().New(), nil
	}
	za, err := sm2.CalculateZA(impl.key, []byte(sm2UserID))
	if err != nil {
		return nil, err
	}
	h := &sm2Hash{sm3.New(), za}
	h.Reset()
	return h, nil
}

// sm2Hash is an SM3 hash whose input always starts with Z(A), also after Reset.
type sm2Hash struct {
	hash.Hash
	za []byte
}

// Reset implements [hash.Hash].
func (h *sm2Hash) Reset() {
	h.Hash.Reset()
	h.Write(h.za)
}
