package signin

import (
	"context"
	"errors"
	"net/http"

	"golang.org/x/oauth2"
)

// DeviceToken gets an ID token with the device flow. It calls show with the URL that the person must visit on any
// device, and the code to enter there. Then it polls the provider until the code expires, and passes the first
// temporary failure to warn.
func DeviceToken(ctx context.Context, s *Settings, show func(url, code string), warn func(error)) (string, error) {
	if s.Device.ID == "" {
		return "", errors.New("the settings have no client for --device")
	}
	p, err := discover(ctx, s, s.Device)
	if err != nil {
		return "", err
	}
	if p.Endpoint.DeviceAuthURL == "" {
		return "", errors.New("the identity provider does not offer the device flow: omit --device")
	}
	ctx, cancel := p.withClient(ctx)
	defer cancel()
	verifier := oauth2.GenerateVerifier()
	options := []oauth2.AuthCodeOption{oauth2.S256ChallengeOption(verifier)}
	if p.ClientSecret != "" { // the library sends it only to the token endpoint
		options = append(options, oauth2.SetAuthURLParam("client_secret", p.ClientSecret))
	}
	pending, err := p.DeviceAuth(ctx, options...)
	if err != nil {
		return "", providerError(err)
	}
	show(pending.VerificationURI, pending.UserCode)
	for isFirst := true; ; isFirst = false {
		response, err := p.DeviceAccessToken(ctx, pending, oauth2.VerifierOption(verifier)) // waits before each poll
		switch {
		case err == nil:
			return p.idToken(response, "")
		case err == context.DeadlineExceeded: // the code has expired; a request that times out has a wrapped error
			return "", errTooLate
		case ctx.Err() != nil:
			return "", context.Cause(ctx)
		case !isTemporary(err):
			return "", providerError(err)
		case isFirst:
			warn(providerError(err))
		}
	}
}

// isTemporary reports whether a poll has failed without a decision of the provider.
func isTemporary(err error) bool {
	failure, isResponse := errors.AsType[*oauth2.RetrieveError](err)
	if !isResponse {
		return true
	}
	switch failure.ErrorCode {
	case "", "server_error", "temporarily_unavailable":
		return true
	}
	status := failure.Response.StatusCode
	return status >= http.StatusInternalServerError || status == http.StatusTooManyRequests
}
