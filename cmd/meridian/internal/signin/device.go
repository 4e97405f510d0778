package signin

import (
	"context"
	"errors"

	"golang.org/x/oauth2"
)

// DeviceToken gets an ID token with the device flow. It calls show with the URL that the person must visit on any
// device, and the code to enter there. Then it polls the provider.
func DeviceToken(ctx context.Context, s *Settings, show func(url, code string)) (string, error) {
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
	response, err := p.DeviceAccessToken(ctx, pending, oauth2.VerifierOption(verifier))
	switch {
	case err == context.DeadlineExceeded: // the code has expired; a request that times out has a wrapped error
		return "", errTooLate
	case err != nil:
		return "", providerError(err)
	}
	return p.idToken(response, "")
}
