package membership

import "context"

// Survey is the former name of [Membership.View].
//
// Deprecated: Use [Membership.View].
func (m *Membership) Survey(ctx context.Context) (*View, error) {
	return m.View(ctx)
}

// ImportAuthority is the former name of [Membership.ImportCA].
//
// Deprecated: Use [Membership.ImportCA].
func (m *Membership) ImportAuthority(ctx context.Context, i CAImport) ([]CertificateResponse, error) {
	return m.ImportCA(ctx, i)
}
