package client

import (
	"context"
	stdcrypto "crypto"
	"crypto/ed25519"
	"crypto/mldsa"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"meridian/crypto"
)

// SignerConfig selects the key version of a [Signer].
type SignerConfig struct {
	// KeyID names a key with the usage SIGN/VERIFY by its id, its ARN, an alias or an alias ARN.
	KeyID string
	// KeyVersionID selects a version. The default is the newest, which needs the permission kms:ListKeyVersions.
	KeyVersionID string
	// Timeout, unless zero, limits each signature, including failover. [Config.Timeout] always limits each attempt.
	Timeout time.Duration
}

// Signer implements Go's crypto.Signer with one version of a key, so that crypto/x509 and crypto/tls can use a private
// key that never leaves the region. Neither a rotation nor a retargeted alias changes the key version of a Signer.
// It is safe for concurrent use.
type Signer struct {
	client    *Client
	ctx       context.Context // crypto.Signer has no parameter for it
	timeout   time.Duration
	keyID     string
	versionID string
	algorithm crypto.Algorithm
	public    stdcrypto.PublicKey
}

// NewSigner looks up a key version and its public key. ctx limits only the lookup: see [Signer.WithContext]. The caller
// needs the permissions kms:DescribeKey and kms:GetPublicKey, and kms:AsymmetricSign to sign.
//
// The key must be an RSA, NIST curve, Ed25519 or ML-DSA key with the usage SIGN/VERIFY. For any other key, the error
// matches [errors.ErrUnsupported].
func (c *Client) NewSigner(ctx context.Context, cfg SignerConfig) (*Signer, error) {
	if cfg.Timeout < 0 {
		return nil, fmt.Errorf("client: the signer's timeout of %v is negative", cfg.Timeout)
	}
	described, err := c.DescribeKey(ctx, DescribeKeyRequest{KeyID: cfg.KeyID})
	if err != nil {
		return nil, err
	}
	key := described.KeyMetadata
	if key.KeyUsage != crypto.UsageSign {
		return nil, unsupported("key %s has the usage %s: create a key with the usage %s",
			cfg.KeyID, key.KeyUsage, crypto.UsageSign)
	}
	version, err := c.GetPublicKey(ctx, GetPublicKeyRequest{KeyID: key.KeyID, KeyVersionID: cfg.KeyVersionID})
	if err != nil {
		return nil, err
	}
	public, err := x509.ParsePKIXPublicKey(version.DER)
	if err != nil {
		return nil, unsupported("Go cannot use the %s key %s (%v): use Client.Sign, or an RSA, NIST curve or Ed25519 key",
			key.KeySpec, cfg.KeyID, err)
	}
	return &Signer{
		client:    c,
		ctx:       context.Background(),
		timeout:   cfg.Timeout,
		keyID:     key.KeyID,
		versionID: version.KeyVersionID,
		algorithm: crypto.AlgorithmOf(key.KeySpec),
		public:    public,
	}, nil
}

// unsupported returns an error that matches errors.ErrUnsupported.
func unsupported(format string, args ...any) error {
	return &taggedError{errors.ErrUnsupported, fmt.Errorf("client: "+format, args...)}
}

// KeyID returns the id of the key, even if the configuration named an alias.
func (s *Signer) KeyID() string { return s.keyID }

// KeyVersionID returns the id of the key version. With KeyID, it selects the same public key in a later [SignerConfig].
func (s *Signer) KeyVersionID() string { return s.versionID }

// Public returns the public key: an *rsa.PublicKey, an *ecdsa.PublicKey, an ed25519.PublicKey or an *mldsa.PublicKey.
// It makes no call.
func (s *Signer) Public() stdcrypto.PublicKey { return s.public }

// WithContext returns a copy of s whose signatures fail once ctx is done.
func (s *Signer) WithContext(ctx context.Context) *Signer {
	bound := *s
	bound.ctx = ctx
	return &bound
}

// Sign signs a digest with one call of [Client.Sign]. It does not use the source of randomness. opts must fit the key,
// or the error matches [errors.ErrUnsupported]:
//
//   - RSA takes SHA-256, SHA-384 or SHA-512, and uses PKCS #1 v1.5 unless opts is an [*rsa.PSSOptions]. The salt is
//     always as long as the digest, also for [rsa.PSSSaltLengthAuto].
//   - P-256 takes SHA-256, P-384 takes SHA-384, and P-521 takes SHA-512.
//   - Ed25519 takes no hash, and digest is then the message itself, of 1 to [MaxMessageBytes] bytes. SHA-512 selects
//     Ed25519ph. Neither takes an [ed25519.Options.Context].
//   - ML-DSA takes no hash, or nil, and digest is then the message itself, of any length. It honors
//     [mldsa.Options.Context], and sends only mu. With Go's crypto.MLDSAMu, digest is mu.
func (s *Signer) Sign(_ io.Reader, digest []byte, opts stdcrypto.SignerOpts) ([]byte, error) {
	req, err := s.requestFor(digest, opts)
	if err != nil {
		return nil, err
	}
	req.KeyID = s.keyID
	req.KeyVersionID = s.versionID
	ctx := s.ctx
	if s.timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, s.timeout)
		defer cancel()
	}
	resp, err := s.client.Sign(ctx, req)
	if err != nil {
		return nil, err
	}
	return resp.Signature, nil
}

// requestFor returns the algorithm and the input for the arguments of Sign.
func (s *Signer) requestFor(input []byte, opts stdcrypto.SignerOpts) (SignRequest, error) {
	if edOpts, ok := opts.(*ed25519.Options); ok && edOpts.Context != "" {
		return SignRequest{}, unsupported("the signer cannot sign with an Ed25519 context")
	}
	if key, ok := s.public.(*mldsa.PublicKey); ok {
		mu, err := muFor(key, input, opts)
		return SignRequest{Algorithm: crypto.MLDSAMu, Digest: mu}, err
	}
	scheme, err := s.schemeFor(opts)
	switch {
	case err != nil:
		return SignRequest{}, err
	case !scheme.SignsMessage():
		return SignRequest{Algorithm: scheme, Digest: input}, nil
	case len(input) == 0 || len(input) > MaxMessageBytes:
		return SignRequest{}, unsupported("an %v key signs 1 to %d bytes, not %d: use an RSA, NIST curve or ML-DSA key",
			s.algorithm, MaxMessageBytes, len(input))
	}
	return SignRequest{Algorithm: scheme, Message: input}, nil
}

// muFor returns the mu that an ML-DSA key signs for the arguments of Sign.
func muFor(key *mldsa.PublicKey, input []byte, opts stdcrypto.SignerOpts) ([]byte, error) {
	switch {
	case opts == nil, opts.HashFunc() == 0:
	case opts.HashFunc() == stdcrypto.MLDSAMu:
		return input, nil
	default:
		return nil, unsupported("an ML-DSA key cannot sign a %v digest: pass the message, without a hash", opts.HashFunc())
	}
	var options mldsa.Options
	if given, ok := opts.(*mldsa.Options); ok && given != nil {
		options = *given
	}
	h, err := crypto.NewMuHash(key, options.Context)
	if err != nil {
		return nil, unsupported("%w", err)
	}
	h.Write(input)
	return h.Sum(nil), nil
}

// pssSchemes are the schemes that an *rsa.PSSOptions selects.
var pssSchemes = []crypto.SignatureScheme{crypto.RSAPSSSHA256, crypto.RSAPSSSHA384, crypto.RSAPSSSHA512}

// schemeFor returns the key's scheme that does all that opts asks for.
func (s *Signer) schemeFor(opts stdcrypto.SignerOpts) (crypto.SignatureScheme, error) {
	if opts == nil {
		return "", unsupported("the signer needs options that name the hash, such as crypto.SHA256")
	}
	if options, ok := opts.(*mldsa.Options); ok && options != nil && options.Context != "" {
		return "", unsupported("the %s key %s cannot sign with an ML-DSA context", s.algorithm.Spec(), s.keyID)
	}
	hash := opts.HashFunc()
	pss, isPSS := opts.(*rsa.PSSOptions)
	schemes := s.algorithm.SignatureSchemes()
	i := slices.IndexFunc(schemes, func(scheme crypto.SignatureScheme) bool {
		return scheme.Hash() == hash && slices.Contains(pssSchemes, scheme) == isPSS
	})
	if i < 0 {
		asked := "no hash"
		if hash != 0 {
			asked = hash.String()
		}
		if isPSS {
			asked = "PSS and " + asked
		}
		return "", unsupported("the %s key %s cannot sign with %s: use one of %v",
			s.algorithm.Spec(), s.keyID, asked, schemes)
	}
	if isPSS && !allowsDigestSizedSalt(pss) {
		return "", unsupported("a PSS salt for %v has %d bytes, not %d: use rsa.PSSSaltLengthEqualsHash",
			hash, hash.Size(), pss.SaltLength)
	}
	return schemes[i], nil
}

// allowsDigestSizedSalt reports whether the options allow the only salt length with which a region signs.
func allowsDigestSizedSalt(opts *rsa.PSSOptions) bool {
	return slices.Contains([]int{rsa.PSSSaltLengthAuto, rsa.PSSSaltLengthEqualsHash, opts.Hash.Size()}, opts.SaltLength)
}

// tlsSchemes holds the signature schemes that TLS has. ML-DSA needs no entry: crypto/tls derives its only scheme from
// the public key.
var tlsSchemes = map[crypto.SignatureScheme]tls.SignatureScheme{
	crypto.RSAPSSSHA256:   tls.PSSWithSHA256,
	crypto.RSAPSSSHA384:   tls.PSSWithSHA384,
	crypto.RSAPSSSHA512:   tls.PSSWithSHA512,
	crypto.RSAPKCS1SHA256: tls.PKCS1WithSHA256,
	crypto.RSAPKCS1SHA384: tls.PKCS1WithSHA384,
	crypto.RSAPKCS1SHA512: tls.PKCS1WithSHA512,
	crypto.ECDSASHA256:    tls.ECDSAWithP256AndSHA256,
	crypto.ECDSASHA384:    tls.ECDSAWithP384AndSHA384,
	crypto.ECDSASHA512:    tls.ECDSAWithP521AndSHA512,
	crypto.Ed25519:        tls.Ed25519,
}

// TLSCertificate returns a certificate for a TLS server or client whose handshakes s signs. leaf and intermediates are
// in DER, and leaf must certify the public key of s. The result lists the key's signature schemes, because a TLS 1.2
// peer could otherwise choose a hash that the key does not take.
func (s *Signer) TLSCertificate(leaf []byte, intermediates ...[]byte) (tls.Certificate, error) {
	parsed, err := x509.ParseCertificate(leaf)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("client: the leaf is not a certificate in DER: %w", err)
	}
	public, ok := s.public.(interface {
		Equal(stdcrypto.PublicKey) bool
	})
	if !ok || !public.Equal(parsed.PublicKey) {
		return tls.Certificate{}, fmt.Errorf("client: the certificate is not for version %s of key %s: "+
			"set SignerConfig.KeyID and KeyVersionID to those for which it was issued", s.versionID, s.keyID)
	}
	certificate := tls.Certificate{Certificate: append([][]byte{leaf}, intermediates...), PrivateKey: s, Leaf: parsed}
	for _, scheme := range s.algorithm.SignatureSchemes() {
		if tlsScheme, ok := tlsSchemes[scheme]; ok {
			certificate.SupportedSignatureAlgorithms = append(certificate.SupportedSignatureAlgorithms, tlsScheme)
		}
	}
	return certificate, nil
}
