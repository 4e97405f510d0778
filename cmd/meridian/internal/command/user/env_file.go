package user

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
)

const envFileHelp = `The secret is shown this once, in a file for a shell (set -a; . ./app.env), for systemd's
EnvironmentFile and for docker's --env-file, with the region's endpoints and authority.`

// accessKeyFlags say what a new access key is like.
type accessKeyFlags struct{ lasts, minSignature string }

func (f *accessKeyFlags) addTo(c *cobra.Command) {
	c.Flags().StringVar(&f.lasts, "for", "", "the access key ends after this `TIME`, such as 1h or 30d, and is none of the user's two")
	c.Flags().StringVar(&f.minSignature, "min-signature", "v1", "weakest `SCHEME` that it may sign by: v1, or v3, which covers host and headers")
	cli.CompleteFlag(c, "min-signature", []string{"v1", "v3"})
}

func (f *accessKeyFlags) params() (map[string]string, error) {
	if f.minSignature != "v1" && f.minSignature != "v3" {
		return nil, cli.UsageError("--min-signature %q: want v1 or v3", f.minSignature)
	}
	params := map[string]string{"MinSignature": f.minSignature}
	if f.lasts == "" {
		return params, nil
	}
	const day = 24 * time.Hour
	lasts, err := time.ParseDuration(f.lasts)
	if days, ok := strings.CutSuffix(f.lasts, "d"); ok {
		var n uint64
		n, err = strconv.ParseUint(days, 10, 16)
		lasts = time.Duration(n) * day
	}
	if err != nil || lasts < time.Second || lasts > protocol.MaxAccessKeyDays*day {
		return nil, cli.UsageError("--for %q: want a time from 1s to %dd, such as 15m, 1h or 30d", f.lasts, protocol.MaxAccessKeyDays)
	}
	params["DurationSeconds"] = strconv.FormatInt(int64(lasts/time.Second), 10)
	return params, nil
}

// issued is the result of `meridian user create` and `ak create`.
type issued struct {
	User      string   `json:"user,omitempty"` // absent: the caller
	ID        string   `json:"access_key_id"`
	Secret    string   `json:"access_key_secret"`
	Ends      string   `json:"ends,omitempty"`
	Endpoints []string `json:"endpoints"`
	CA        string   `json:"ca,omitempty"` // PEM
	cli.Answered

	region cli.ReadyRegion
}

// issue makes an access key.
func (f *accessKeyFlags) issue(ctx context.Context, s *cli.Session, user string, region *cli.ReadyRegion) (*issued, error) {
	params, err := f.params()
	if err != nil {
		return nil, err
	}
	var answer struct {
		AccessKey struct{ AccessKeyId, AccessKeySecret, ExpireDate string }
	}
	resp, err := s.CallRAM(ctx, protocol.ActionCreateAccessKey, ofUser(user, params), &answer)
	k := answer.AccessKey
	return &issued{user, k.AccessKeyId, k.AccessKeySecret, k.ExpireDate, region.Endpoints, region.CA, cli.AnsweredBy(resp), *region}, err
}

// write shows the secret. If that fails nobody has it, and the caller takes the access key back.
func (k *issued) write(s *cli.Session) error {
	signal.Ignore(syscall.SIGPIPE) // which would end the process before that
	if err := show(s, k, k.writeEnvFile); err != nil {
		return err
	}
	if mode, open := openToOthers(s.Out); open {
		fmt.Fprintf(s.Err, "Warning: others can read the file that has the secret (mode %04o): chmod 600 it, and next time umask 077 first.\n", mode)
	}
	s.Hint("This is the only time that the secret of %s is shown. To use the file in a shell: set -a; . ./FILE; set +a", k.ID)
	return nil
}

// plainValue needs no quotes in a shell. Docker would take quotes for a part of the value.
var plainValue = regexp.MustCompile(`^[\w+=:,./@%\[\]-]*$`)

func (k *issued) writeEnvFile(w io.Writer) {
	about := "Access key"
	if k.User != "" {
		about += " of user " + k.User
	}
	about += " in " + k.region.ID
	if k.Ends != "" {
		about += ", until " + k.Ends
	}
	fmt.Fprintf(w, "# %s. Keep this file secret.\n", cli.Printable(about))
	region := k.region
	region.AccessKeyID = k.ID
	region.AccessKeySecret = k.Secret
	for _, pair := range cli.Environ(&region) {
		if name, value, _ := strings.Cut(pair, "="); plainValue.MatchString(value) {
			fmt.Fprintln(w, pair)
		} else {
			fmt.Fprintf(w, "# Set %s yourself: %s can't be written so that every reader takes it.\n", name, strconv.QuoteToASCII(value))
		}
	}
	if k.CA != "" {
		fmt.Fprintln(w, "# SDKs read the authority from a file on their own host, named by SSL_CERT_FILE (Go), REQUESTS_CA_BUNDLE (Python)")
		fmt.Fprintln(w, "# or NODE_EXTRA_CA_CERTS. To make it there: printenv MERIDIAN_CA | base64 -d > ca.crt")
	}
}

// openToOthers says that a stream is a file which more than its owner may read.
func openToOthers(stream io.Writer) (os.FileMode, bool) {
	file, ok := stream.(*os.File)
	if !ok {
		return 0, false
	}
	info, err := file.Stat()
	if err != nil {
		return 0, false // it took the secret, and there is no more to be known
	}
	return info.Mode().Perm(), info.Mode().IsRegular() && info.Mode().Perm()&0o044 != 0
}
