package oidc

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"meridian/store/bounded"
	"meridian/store/storepb"
)

const (
	// FetchTimeout limits the fetching of an issuer's keys, including discovery.
	FetchTimeout = 5 * time.Second
	// MaxDocumentBytes limits a fetched document.
	MaxDocumentBytes = 1 << 20
)

// DiscoveryURL returns the URL of an issuer's OpenID configuration.
func DiscoveryURL(issuer string) string {
	return strings.TrimSuffix(issuer, "/") + "/.well-known/openid-configuration"
}

// CheckURL returns an error unless keys may be fetched from a URL.
func CheckURL(text string) error {
	if u, err := url.Parse(text); err != nil || u.Scheme != "https" || u.Host == "" || u.User != nil {
		return errors.New("keys are fetched only from an https URL without a user name")
	}
	return nil
}

// Fetch returns the keys at the URL of an issuer's key set. It follows no redirect, and uses the HTTP proxy that the
// environment names.
func Fetch(ctx context.Context, issuer *storepb.Issuer) (*KeySet, error) {
	ctx, cancel := context.WithTimeout(ctx, FetchTimeout)
	defer cancel()
	set := issuer.KeySet
	client, err := newClient(set.Ca)
	if err != nil {
		return nil, err
	}
	location := set.Url
	if set.Discovery {
		if location, err = discover(ctx, client, issuer); err != nil {
			return nil, err
		}
	}
	document, err := get(ctx, client, location)
	if err != nil {
		return nil, err
	}
	keys, err := ParseKeys(document)
	if err != nil {
		return nil, fmt.Errorf("%.200s: %w", location, err)
	}
	return keys, nil
}

func newClient(ca string) (*http.Client, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if ca != "" {
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM([]byte(ca)) {
			return nil, errors.New("the CA contains no PEM certificate")
		}
	}
	return &http.Client{
		Transport: &http.Transport{
			Proxy:                  http.ProxyFromEnvironment,
			TLSClientConfig:        config,
			DisableKeepAlives:      true,
			MaxResponseHeaderBytes: 64 << 10,
		},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}, nil
}

// discover returns the URL of the keys in an issuer's OpenID configuration.
func discover(ctx context.Context, client *http.Client, issuer *storepb.Issuer) (string, error) {
	location := issuer.KeySet.Url
	document, err := get(ctx, client, location)
	if err != nil {
		return "", err
	}
	var configuration struct {
		Issuer  string `json:"issuer"`
		KeysURL string `json:"jwks_uri"`
	}
	switch {
	case json.Unmarshal(document, &configuration) != nil || configuration.KeysURL == "":
		return "", fmt.Errorf("%.200s is not an OpenID configuration with a jwks_uri", location)
	case configuration.Issuer != issuer.Url:
		return "", fmt.Errorf("%.200s describes another issuer, %.200q", location, configuration.Issuer)
	}
	return configuration.KeysURL, nil
}

func get(ctx context.Context, client *http.Client, location string) ([]byte, error) {
	if err := CheckURL(location); err != nil {
		return nil, fmt.Errorf("%.200q: %w", location, err)
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, location, nil)
	if err != nil {
		return nil, err
	}
	response, err := client.Do(request)
	if urlErr, ok := errors.AsType[*url.Error](err); ok {
		err = urlErr.Err // without the URL, which may be of any length
	}
	if err != nil {
		return nil, fmt.Errorf("%.200s: %.300s", location, err)
	}
	defer response.Body.Close()
	if code := response.StatusCode; code != http.StatusOK {
		return nil, fmt.Errorf("%.200s responds with %d %s", location, code, http.StatusText(code))
	}
	return bounded.Read(response.Body, fmt.Sprintf("%.200s", location), MaxDocumentBytes)
}
