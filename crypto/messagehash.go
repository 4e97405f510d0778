package crypto

import (
	"hash"
	"slices"

	"github.com/emmansun/gmsm/sm2"
	"github.com/emmansun/gmsm/sm3"
)

// sm2UserID is the default user id in the computation of Z(A) (GM/T 0009 section 10).
const sm2UserID = "1234567812345678"

// keyHasher is implemented by a publicKeyImpl that has a scheme with [SignatureScheme.HashesPublicKey].
type keyHasher interface {
	newHash() (hash.Hash, error)
}

// NewHash returns the hash that computes the digest of a message for a signature scheme. That is the scheme's Hash,
// unless the scheme [SignatureScheme.HashesPublicKey]. It can fail with [ErrScheme], also if the scheme signs the
// message itself, or with [ErrNotApproved].
func (p *PublicKey) NewHash(s SignatureScheme) (hash.Hash, error) {
	if !slices.Contains(p.algorithm.info().signature, s) || s.SignsMessage() {
		return nil, ErrScheme
	}
	if err := s.Available(); err != nil {
		return nil, err
	}
	if s.HashesPublicKey() {
		return p.impl.(keyHasher).newHash()
	}
	return s.Hash().New(), nil
}

// newHash returns SM3 with the key's Z(A) already written (GB/T 32918.2 section 6.1).
func (p *sm2Public) newHash() (hash.Hash, error) {
	za, err := sm2.CalculateZA(p.key, []byte(sm2UserID))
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
