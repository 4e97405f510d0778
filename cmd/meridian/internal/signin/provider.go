package signin

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4/jwt"
	"golang.org/x/oauth2"

	"meridian/cluster/api/client"
)

const (
	requestTimeout        = 30 * time.Second
	maxConfigurationBytes = 1 << 20
	// maxWait is how long a person has to sign in.
	maxWait = 15 * time.Minute
)

var (
	// ErrRejected matches the error of a login that the provider has denied, or whose response does not belong to it.
	ErrRejected = errors.New("the login was rejected")
	errTooLate  = errors.New("the login was not completed in time: run the command again")
)

// provider is one client of an OpenID provider.
type provider struct {
	oauth2.Config
	issuer string
	http   *http.Client
}

// discover reads the provider's configuration.
func discover(ctx context.Context, s *Settings, c Client) (*provider, error) {
	tlsConfig, err := (&client.Config{CA: []byte(s.IssuerCA)}).TLS()
	if err != nil {
		return nil, err
	}
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: tlsConfig, DisableKeepAlives: true}
	p := &provider{issuer: s.Issuer, http: &http.Client{
		Transport:     transport,
		Timeout:       requestTimeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
	p.Config = oauth2.Config{ClientID: c.ID, ClientSecret: c.Secret, Scopes: s.Scopes}
	if p.Endpoint, err = p.fetchEndpoints(ctx); err != nil {
		return nil, fmt.Errorf("cannot read the configuration of the identity provider %s: %w", s.Issuer, err)
	}
	return p, nil
}

func (p *provider) fetchEndpoints(ctx context.Context) (e oauth2.Endpoint, _ error) {
	url := strings.TrimSuffix(p.issuer, "/") + "/.well-known/openid-configuration"
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return e, err
	}
	response, err := p.http.Do(request)
	if err != nil {
		return e, err
	}
	defer response.Body.Close()
	var found struct {
		Issuer    string `json:"issuer"`
		Authorize string `json:"authorization_endpoint"`
		Device    string `json:"device_authorization_endpoint"`
		Token     string `json:"token_endpoint"`
	}
	err = json.NewDecoder(io.LimitReader(response.Body, maxConfigurationBytes)).Decode(&found)
	switch {
	case response.StatusCode != http.StatusOK:
		return e, fmt.Errorf("it responded with status %d", response.StatusCode)
	case err != nil:
		return e, err
	case found.Issuer != p.issuer:
		return e, fmt.Errorf("it is that of the issuer %.200q", found.Issuer)
	case !isSecureURL(found.Token), !isSecureURL(cmp.Or(found.Authorize, found.Token)),
		!isSecureURL(cmp.Or(found.Device, found.Token)):
		return e, errors.New("it has an endpoint that is missing, or is not an https URL")
	}
	return oauth2.Endpoint{
		AuthURL:       found.Authorize,
		DeviceAuthURL: found.Device,
		TokenURL:      found.Token,
		AuthStyle:     oauth2.AuthStyleInParams,
	}, nil
}

// withClient returns a context in which package oauth2 uses the provider's CA, and which ends after maxWait.
func (p *provider) withClient(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(context.WithValue(ctx, oauth2.HTTPClient, p.http), maxWait, errTooLate)
}

// idToken returns the ID token of a response, if it is from this provider, for this client, and has the nonce, if any.
func (p *provider) idToken(response *oauth2.Token, nonce string) (string, error) {
	token, _ := response.Extra("id_token").(string)
	var claims struct {
		Issuer   string       `json:"iss"`
		Audience jwt.Audience `json:"aud"`
		Nonce    string       `json:"nonce"`
	}
	var wrong string
	switch {
	case token == "":
		return "", errors.New("the identity provider has sent no ID token: allow the scope openid for the client")
	case !readClaims([]byte(token), &claims):
		return "", errors.New("the identity provider's ID token is not a signed JSON Web Token")
	case claims.Issuer != p.issuer:
		wrong = "issuer"
	case !claims.Audience.Contains(p.ClientID):
		wrong = "audience"
	case nonce != "" && claims.Nonce != nonce:
		wrong = "nonce"
	default:
		return token, nil
	}
	return "", fmt.Errorf("%w: the ID token belongs to another login, because its %s is wrong", ErrRejected, wrong)
}

// readClaims decodes the claims of a token without verifying it, and reports whether it is well formed.
func readClaims(token []byte, claims any) bool {
	parts := bytes.Split(token, []byte("."))
	if len(parts) != 3 {
		return false
	}
	payload, err := base64.RawURLEncoding.AppendDecode(nil, parts[1])
	return err == nil && json.Unmarshal(payload, claims) == nil
}

// providerError converts an error of package oauth2, which may quote a response that has a token.
func providerError(err error) error {
	failure, isResponse := errors.AsType[*oauth2.RetrieveError](err)
	switch {
	case !isResponse:
		return fmt.Errorf("the identity provider failed: %w", err)
	case failure.ErrorCode == "":
		return fmt.Errorf("the identity provider responded with status %d", failure.Response.StatusCode)
	}
	return errRejectedBy(failure.ErrorCode, failure.ErrorDescription)
}

func errRejectedBy(code, description string) error {
	if description != "" {
		code += ": " + description
	}
	return fmt.Errorf("%w by the identity provider: %.500q", ErrRejected, code)
}
