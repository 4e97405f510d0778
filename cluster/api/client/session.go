package client

import (
	"context"
	"errors"
	"time"

	"meridian/cluster/protocol"
	"meridian/crypto"
)

// Session is the temporary access key that a region issues in exchange for a token.
type Session struct {
	AccessKeyID string
	Secret      crypto.Secret
	Token       string    // each request carries it, and it is useless without Secret
	Expires     time.Time // zero if unknown
}

func (s Session) credentials() credentials { return credentials{s.AccessKeyID, s.Secret, s.Token} }

// UsesSessions reports whether a client signs with sessions, and not with an access key.
func (cfg *Config) UsesSessions() bool { return cfg.Workload != nil || cfg.Session != nil }

// signer returns the credentials for a call of a client without a workload.
func (cfg *Config) signer() (*credentials, error) {
	if cfg.Session == nil {
		return cfg.accessKey(), nil
	}
	s, err := cfg.Session()
	if err == nil && (s.Token == "" || len(s.Secret) < minFIPSSecretBytes) {
		err = errors.New("client: the session lacks its token or its secret")
	}
	return new(s.credentials()), err
}

// CurrentSession returns the session with which the client signs, for a program that signs requests itself. For a
// workload, it makes a call, which exchanges the token if necessary. It fails if the client has an access key.
func (c *Client) CurrentSession(ctx context.Context) (Session, error) {
	switch {
	case c.cfg.Session != nil:
		return c.cfg.Session()
	case c.cfg.Workload == nil:
		return Session{}, errors.New("client: it has an access key, and no session")
	}
	_, err := c.CallVersion(ctx, STSVersion, protocol.ActionGetCallerIdentity, nil, nil)
	s := c.session.Load()
	switch {
	case err != nil:
		return Session{}, err
	case s == nil:
		return Session{}, errors.New("client: the session has just been revoked")
	}
	return Session{s.accessKeyID, s.secret, s.sessionToken, s.expires}, nil
}
