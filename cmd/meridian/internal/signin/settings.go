package signin

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/store/workload"
)

// DefaultRedirectURI has no port, so each login takes a free one.
const DefaultRedirectURI = "http://127.0.0.1/callback"

// Settings tell a workstation where people sign in, and as which user. They have no confidential secret.
type Settings struct {
	User       string   `json:"user"`
	Account    string   `json:"account"`
	IssuerName string   `json:"issuer"`
	Issuer     string   `json:"iss"`
	IssuerCA   string   `json:"issuer_ca,omitempty"` // PEM, trusted in addition to the system's CAs
	Scopes     []string `json:"scopes"`

	Browser     Client `json:"browser,omitzero"`
	Device      Client `json:"device,omitzero"`
	RedirectURI string `json:"redirect_uri,omitempty"`

	// Regions has one region, or both of a pair.
	Regions []Region `json:"regions"`
	// HostName, unless empty, stands for all nodes. SDKs get it, because they take only one endpoint.
	HostName string `json:"host_name,omitempty"`
	// UserID is added by a login. It is random, and so helps to tell deployments apart.
	UserID string `json:"user_id,omitempty"`
}

// Client is the registration of one flow at the provider.
type Client struct {
	ID string `json:"client_id"`
	// Secret is not confidential. Google demands one even of a program that cannot hide it.
	Secret string `json:"client_secret,omitempty"`
}

// Region says how to reach a region.
type Region struct {
	ID        string   `json:"id"`
	Endpoints []string `json:"endpoints"`
	CA        string   `json:"ca,omitempty"` // PEM
}

// ParseSettings decodes and checks a settings file.
func ParseSettings(text []byte) (s Settings, _ error) {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&s); err != nil || decoder.More() {
		return s, fmt.Errorf("it is not the output of meridian user login-settings: %w",
			cmp.Or(err, errors.New("text follows the settings")))
	}
	return s, s.Check()
}

// Check returns an error that lists every mistake in the settings.
func (s *Settings) Check() error {
	var problems []error
	need := func(ok bool, text string) {
		if !ok {
			problems = append(problems, errors.New(text))
		}
	}
	need(s.User != "" && s.IssuerName != "", "the user or the issuer is missing")
	need(isSecureURL(s.Issuer), "the issuer's claim iss must be an https URL")
	need(slices.Contains(s.Scopes, "openid"), "the scopes must include openid")
	need(s.Browser.ID+s.Device.ID != "", "a client id is missing")
	need(len(s.Regions) == 1 || len(s.Regions) == 2, "there must be one region, or the two of a pair")
	for _, r := range s.Regions {
		isPlain := func(endpoint string) bool { return !strings.HasPrefix(endpoint, "https://") }
		need(r.ID != "" && len(r.Endpoints) > 0 && !slices.ContainsFunc(r.Endpoints, isPlain),
			"a region needs an id and https endpoints")
	}
	_, errRedirect := s.redirectURL()
	_, errCA := (&client.Config{CA: []byte(s.IssuerCA)}).TLS()
	need(errCA == nil, "the issuer's CA contains no PEM certificate")
	return errors.Join(append(problems, errRedirect)...)
}

// HasRegion reports whether the settings describe a region.
func (s *Settings) HasRegion(id string) bool {
	return slices.ContainsFunc(s.Regions, func(r Region) bool { return r.ID == id })
}

// Workload returns the settings for exchanging a person's token. The trust decides how long the session lasts. Only an
// issuer's name claim puts the person's name into the audit log, because a name from here would be unverified.
func (s *Settings) Workload(token string) *client.Workload {
	return &client.Workload{
		RoleARN:     protocol.RoleARN(s.Account, s.User),
		ProviderARN: protocol.ProviderARN(s.Account, s.IssuerName),
		Token:       token,
		SessionName: "login",
		Duration:    workload.MaxSession,
	}
}

func (s *Settings) redirectURL() (*url.URL, error) {
	u, err := url.Parse(cmp.Or(s.RedirectURI, DefaultRedirectURI))
	if err != nil || u.Scheme != "http" || !isLoopback(u.Hostname()) || u.User != nil || u.RawQuery+u.Fragment != "" {
		return nil, errors.New("the redirect URI must be an http URL of this machine, such as " + DefaultRedirectURI)
	}
	return u, nil
}

// isSecureURL reports whether a token that is sent to or from a URL stays private.
func isSecureURL(text string) bool {
	u, err := url.Parse(text)
	return err == nil && u.Host != "" && (u.Scheme == "https" || u.Scheme == "http" && isLoopback(u.Hostname()))
}

func isLoopback(host string) bool { return host == "localhost" || net.ParseIP(host).IsLoopback() }
