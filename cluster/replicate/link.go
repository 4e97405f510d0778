package replicate

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"errors"

	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

const linkSecretBytes = 32

// LinkRequest describes the other end of a new link.
type LinkRequest struct {
	Peer             string
	TransportKey     *crypto.TransportPublic
	TransportVersion uint32
	// Invitation is empty in the first of the two regions. In the second, it is the result of Link in the first.
	Invitation []byte
}

// Link links this region with a trusted one, replacing any earlier link. It must be called in both regions. The first
// call generates the secret, and returns it encrypted to the peer's transport key, as the invitation for the second.
func (s *Service) Link(ctx context.Context, r LinkRequest, propose ProposeFunc) (invitation []byte, err error) {
	secret := make(crypto.Secret, linkSecretBytes)
	rand.Read(secret)
	if len(r.Invitation) > 0 {
		secret, err = s.open(ctx, r.Peer, 0, crypto.CarriesLinkSecret, r.Invitation)
	} else {
		transfer := s.transferTo(r.Peer, r.TransportVersion, crypto.CarriesLinkSecret)
		invitation, err = r.TransportKey.Seal(transfer, secret)
	}
	if err != nil {
		return nil, err
	}
	defer secret.Wipe()
	if len(secret) != linkSecretBytes {
		return nil, reject("the invitation is malformed")
	}
	link := &storepb.Link{TransportKey: r.TransportKey.Bytes(), TransportVersion: r.TransportVersion}
	link.Wrapped, err = s.cfg.Region.Wrap(store.LinkBinding(s.cfg.RegionID, r.Peer, link), secret)
	if err != nil {
		return nil, err
	}
	body := &storepb.LinkRegion{Id: r.Peer, Link: link}
	_, err = s.propose(ctx, propose, &storepb.Command{Body: &storepb.Command_LinkRegion{LinkRegion: body}})
	return invitation, err
}

func (s *Service) transferTo(peer string, version uint32, purpose crypto.TransferPurpose) crypto.TransferContext {
	return crypto.TransferContext{From: s.cfg.RegionID, To: peer, Version: version, Purpose: purpose}
}

// open decrypts a message from a peer with a version of this region's transport key, or with the newest if version is
// 0. The caller must wipe the result.
func (s *Service) open(
	ctx context.Context, from string, version uint32, purpose crypto.TransferPurpose, message []byte,
) (crypto.Secret, error) {
	var key *crypto.TransportKey
	err := s.cfg.Region.Read(ctx, func(v *store.View) error {
		record, err := v.TransportKey(version)
		if err == nil {
			version = record.Version
			key, err = s.cfg.Region.TransportKey(v, version)
		}
		return err
	})
	var plaintext crypto.Secret
	if err == nil {
		transfer := crypto.TransferContext{From: from, To: s.cfg.RegionID, Version: version, Purpose: purpose}
		plaintext, err = key.Open(transfer, message)
	}
	if errors.Is(err, store.ErrNoTransportKey) || errors.Is(err, crypto.ErrTransport) {
		return nil, reject("the message was not encrypted to a transport key that %s has: link the regions again with "+
			"meridian region trust --both --replicas --create-user", s.cfg.RegionID)
	}
	return plaintext, err
}

// Secret returns the secret of the link with a peer, which the caller must wipe, and the peer's entry. It returns a
// *RejectedError if the regions are not linked.
func (s *Service) Secret(ctx context.Context, peer string) (crypto.Secret, *storepb.TrustedRegion, error) {
	var trusted *storepb.TrustedRegion
	err := s.cfg.Region.Read(ctx, func(v *store.View) error {
		all, err := v.TrustedRegions()
		trusted = store.FindTrustedRegion(all, peer)
		return err
	})
	if err != nil {
		return nil, nil, localError{err}
	}
	const advice = "run meridian region trust --both --replicas --create-user"
	if trusted.GetLink() == nil {
		return nil, nil, reject("%s is not linked with %s: %s", s.cfg.RegionID, peer, advice)
	}
	secret, err := s.cfg.Region.Unwrap(store.LinkBinding(s.cfg.RegionID, peer, trusted.Link), trusted.Link.Wrapped)
	if errors.Is(err, crypto.ErrUnwrap) {
		return nil, nil, reject("the link of %s with %s has been altered and does not open: %s",
			s.cfg.RegionID, peer, advice)
	}
	if err != nil {
		return nil, nil, localError{err}
	}
	return secret, trusted, nil
}

// responseMAC authenticates a response, and binds it to the request with this challenge.
func responseMAC(secret crypto.Secret, challenge, response []byte) []byte {
	h := hmac.New(sha256.New, secret)
	h.Write([]byte("meridian/sync-response/1"))
	h.Write(challenge)
	h.Write(response)
	return h.Sum(nil)
}
