package loadgen

import (
	"time"

	hdrhistogram "github.com/HdrHistogram/hdrhistogram-go"
)

const (
	// maxLatency is the longest duration that quantiles can show. A longer duration counts as this one.
	maxLatency = 24 * time.Hour
	// significantDigits keeps a quantile within 1 % of the true value.
	significantDigits = 2
)

// Histogram records latencies in an HDR histogram, and also keeps their exact maximum. The zero value is empty. It is
// not safe for concurrent use.
type Histogram struct {
	hdr *hdrhistogram.Histogram
	max time.Duration
}

// counts returns the HDR histogram, and allocates it on first use. Even Count and Quantile therefore write to h.
func (h *Histogram) counts() *hdrhistogram.Histogram {
	if h.hdr == nil {
		h.hdr = hdrhistogram.New(1, int64(maxLatency), significantDigits)
	}
	return h.hdr
}

// Record counts one duration. A negative duration counts as zero.
func (h *Histogram) Record(d time.Duration) {
	h.max = max(h.max, d)
	_ = h.counts().RecordValue(int64(min(max(d, 0), maxLatency))) // It fails only for a value outside that range.
}

// Merge adds the durations of another histogram.
func (h *Histogram) Merge(other *Histogram) {
	h.counts().Merge(other.counts())
	h.max = max(h.max, other.max)
}

// Count returns the number of recorded durations.
func (h *Histogram) Count() uint64 { return uint64(h.counts().TotalCount()) }

// Max returns the longest recorded duration.
func (h *Histogram) Max() time.Duration { return h.max }

// Quantile returns the duration that the fraction q (0 to 1) of all durations does not exceed, or zero if there are
// none.
func (h *Histogram) Quantile(q float64) time.Duration {
	return min(time.Duration(h.counts().ValueAtPercentile(100*q)), h.max)
}
