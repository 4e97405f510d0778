package bench

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/process"
	"meridian/cmd/meridian/internal/config"
)

// baselineRSACommand is the hidden subcommand that measures the baseline for the standard method of transferring data
// keys: plain RSA-2048 OAEP SHA-256 decryptions per CPU second. It is part of this program and not of a test, because
// the linker's layout of a binary changes the speed of the arithmetic by up to a tenth.
const baselineRSACommand = "ceiling-rsa"

// newBaselineRSACommand returns a hidden command that measures NUMBER RSA decryptions and prints the result.
func newBaselineRSACommand() *cobra.Command {
	return &cobra.Command{
		Use:    baselineRSACommand + " NUMBER",
		Hidden: true,
		Args:   cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			number, err := strconv.Atoi(args[0])
			if err != nil || number < 1 {
				return clierr.UsageError("%q is not a valid number of decryptions", args[0])
			}
			return measureRSA(number, c.OutOrStdout())
		},
	}
}

// measureRSA runs number decryptions and prints the rate per CPU second.
func measureRSA(number int, out io.Writer) error {
	process.TuneMemory(config.Defaults().Memory) // like the real server
	pair, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		return err
	}
	ciphertext, err := rsa.EncryptOAEP(sha256.New(), rand.Reader, &pair.PublicKey, make([]byte, 32), nil)
	if err != nil {
		return err
	}
	startCPU, err := processCPU()
	if err != nil {
		return err
	}
	for range number {
		if _, err := rsa.DecryptOAEP(sha256.New(), nil, pair, ciphertext, nil); err != nil {
			return err
		}
	}
	endCPU, err := processCPU()
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(out, "%.1f\n", float64(number)/(endCPU-startCPU).Seconds())
	return err
}

// processCPU returns the CPU time that this process has used.
func processCPU() (time.Duration, error) {
	var u unix.Rusage
	if err := unix.Getrusage(unix.RUSAGE_SELF, &u); err != nil {
		return 0, err
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano()), nil
}
