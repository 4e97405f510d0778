package bench

import (
	"context"
	"errors"
	"runtime"
	"sync/atomic"
	"time"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/loadgen"
)

const (
	// warmUpTime is the length of the unmeasured load that fills caches and estimates the rate.
	warmUpTime = 400 * time.Millisecond
	// maxPresigned limits how many requests are signed ahead, at about 100 bytes and 2 µs each. Further requests are
	// signed when they are sent.
	maxPresigned = 200_000
)

// runOnce warms the server up, runs the weighted mix of all cases and fills in the report. An interruption is an error
// only if no measured call has completed.
func (b *benchRun) runOnce(ctx context.Context, report *benchReport) error {
	cfg := loadgen.Config{
		Endpoints:   b.endpoints,
		Connections: b.connections,
		Duration:    b.duration,
		Count:       b.count,
		Rate:        b.rate,
		Timeout:     b.Target.Timeout,
	}
	for i := range b.cases {
		c := loadgen.Case{Signers: b.signers(&b.cases[i]), Weight: b.cases[i].weight}
		if b.batch > 0 {
			c.Check = func(body []byte) error { return loadgen.CheckBatch(body, b.batch) }
		}
		cfg.Cases = append(cfg.Cases, c)
	}
	if err := warmUpAndPresign(ctx, cfg); err != nil && ctx.Err() == nil {
		return b.loadError(err)
	}
	cpuBefore, err := sumCPU(b.serverPIDs)
	if err != nil {
		return err
	}
	var done atomic.Int64
	cfg.Done = &done
	bar := b.startBar("load", cfg.Duration, cfg.Count, &done)
	result, err := loadgen.Run(ctx, cfg)
	bar.stop()
	if ctx.Err() != nil && (err != nil || result.Calls() == 0) {
		return clierr.Fail(clierr.ExitInterrupted, errors.New("interrupted before any call"))
	}
	if err != nil {
		return b.loadError(err)
	}
	report.add(result)
	report.finish()
	if b.batch == 0 {
		return nil
	}
	cpuAfter, err := sumCPU(b.serverPIDs)
	if err != nil { // the other results are still valid
		b.Hint("CPU per item is not reported: %v", err)
		cpuAfter = cpuBefore
	}
	report.finishItems(cpuAfter - cpuBefore)
	return nil
}

func (b *benchRun) loadError(err error) error {
	return cli.CallError(err, "", b.Target.KeySource, time.Now())
}

// warmUpAndPresign sends real calls for warmUpTime, at cfg.Rate if that is set; they do not count towards cfg.Count.
// It then presigns as many requests as the run is expected to send, up to maxPresigned.
func warmUpAndPresign(ctx context.Context, cfg loadgen.Config) error {
	total := 0
	for _, c := range cfg.Cases {
		total += c.Weight
	}
	warm := cfg
	warm.Duration = warmUpTime
	warm.Count = 0
	warm.Done = nil
	result, err := loadgen.Run(ctx, warm)
	if err != nil {
		return err
	}
	expected := float64(result.Calls()) / warmUpTime.Seconds() * cfg.Duration.Seconds() * 1.2
	switch {
	case cfg.Count > 0:
		expected = float64(cfg.Count)
	case cfg.Rate > 0:
		expected = cfg.Rate * cfg.Duration.Seconds()
	}
	expected = min(expected, maxPresigned)
	for _, c := range cfg.Cases {
		share := expected * float64(c.Weight) / float64(total) / float64(len(c.Signers))
		for _, s := range c.Signers {
			s.Presign(int(share))
		}
	}
	runtime.GC() // now, rather than in the measured time
	return nil
}
