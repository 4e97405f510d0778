package link

import "time"

// Distances returns the round-trip time between two hosts, which are numbered from 0.
type Distances func(a, b int) time.Duration

// The round-trip times between three sites on different continents.
const (
	AToB = 80 * time.Millisecond
	AToC = 170 * time.Millisecond
	BToC = 230 * time.Millisecond
)

// Site is one of the sites A, B and C.
type Site int

// The sites.
const (
	A Site = iota
	B
	C
)

func (s Site) String() string { return string(rune('A' + s)) }

// InSites puts host i into sites[i]. Hosts in the same site have no distance.
func InSites(sites ...Site) Distances {
	between := [...][3]time.Duration{
		A: {B: AToB, C: AToC},
		B: {A: AToB, C: BToC},
		C: {A: AToC, B: BToC},
	}
	return func(a, b int) time.Duration { return between[sites[a]][sites[b]] }
}

// Apart puts every host at the same distance from all others.
func Apart(rtt time.Duration) Distances {
	return func(_, _ int) time.Duration { return rtt }
}
