package recovery

import "context"

// RollCall is the former name of [Source.Preflight].
//
// Deprecated: Use [Source.Preflight].
func (s *Source) RollCall(ctx context.Context) (*Preflight, error) {
	return s.Preflight(ctx)
}
