package actions

import "time"

// NewServiceWithoutSlots returns a service whose asymmetric queue throttles every request.
func NewServiceWithoutSlots(backend Backend) *Service {
	return &Service{cfg: Config{Backend: backend, Now: time.Now}, asymmetric: new(workQueue)}
}
