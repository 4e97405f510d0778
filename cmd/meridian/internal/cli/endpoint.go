package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"meridian/cluster/api/client"
	"meridian/crypto"
	"meridian/store/bounded"
	"meridian/store/textfile"
)

// ClientFlags say which endpoint to call and as whom. What is not given comes
// from the environment, then the official CLI's profile; without any endpoint
// it is this host's node or the running dev instance, with its access key.
type ClientFlags struct {
	Endpoints   []string
	Region      string
	RegionsFile string
	accessKeyID string
	secretFile  string
	ca          string
	profileFile string
	profile     string
	Signature   string
	Timeout     time.Duration
	consistency string
	minIndex    uint64
}

// addTo declares the flags on a verb and those below it.
func (f *ClientFlags) addTo(c *cobra.Command) {
	p := c.PersistentFlags()
	p.StringSliceVar(&f.Endpoints, "endpoint", nil, "`URL` of a node, or several of one region (MERIDIAN_ENDPOINT)")
	p.StringVar(&f.Region, "region", "", "`ID` of the region: one that this host's trusts, or one of --regions or the dev instance")
	p.StringVar(&f.RegionsFile, "regions", "", "`FILE` that describes regions (YAML or JSON), such as a ready file")
	p.StringVar(&f.accessKeyID, "access-key-id", "", "`ID` of the access key (ALIBABA_CLOUD_ACCESS_KEY_ID)")
	p.StringVar(&f.secretFile, "access-key-secret-file", "", "`FILE` with its secret, - for stdin (ALIBABA_CLOUD_ACCESS_KEY_SECRET)")
	p.StringVar(&f.ca, "ca", "", "PEM `FILE` of an authority to trust besides the system's (MERIDIAN_CA_FILE, or as Base64 in MERIDIAN_CA)")
	p.StringVar(&f.profileFile, "config", "", "the official CLI's profile `FILE` (default ~/.aliyun/config.json)")
	p.StringVar(&f.profile, "profile", "", "`NAME` of the profile in it (ALIBABA_CLOUD_PROFILE; default: its current one)")
	p.StringVar(&f.Signature, "signature", "v3", "`SCHEME` by which requests are signed: v3, v1 or v1-sha256")
	p.StringVar(&f.consistency, "consistency", "default", "`LEVEL` of reads: default (nothing from before an acknowledged write) or linearizable")
	p.Uint64Var(&f.minIndex, "min-index", 0, "`INDEX` of an earlier answer, which reads must not be behind")
	p.DurationVar(&f.Timeout, "timeout", client.DefaultTimeout, "limit of one attempt at one node")
	CompleteFlag(c, "signature", []string{"v3", "v1", "v1-sha256"})
	CompleteFlag(c, "consistency", []string{"default", "linearizable"})
}

// Target is whom to call and as whom, and where that was found.
type Target struct {
	client.Config
	KeySource string       // where the access key came from, for error texts
	Known     *ReadyRegion // the region as a ready file describes it, nil when only its endpoints are known
	File      *ReadyFile   // that Known is from; nil for this host's node

	caFile string  // of CA, PEM; empty: none
	caText []byte  // of caVariable, trusted beside it
	host   *host   // nil unless it is the target
	home   *Target // through which it was found, if it was
}

// target is what the flags alone say of it.
func (f *ClientFlags) target() (*Target, error) {
	t := &Target{Config: client.Config{Timeout: f.Timeout, MinIndex: f.minIndex}, caFile: f.ca}
	var ok bool
	t.Signature, ok = f.Scheme()
	if !ok {
		return nil, UsageError("--signature %q: want v3, v1 or v1-sha256", f.Signature)
	}
	switch f.consistency {
	case "default", "":
	case "linearizable":
		t.Linearizable = true
	default:
		return nil, UsageError("--consistency %q: want default or linearizable", f.consistency)
	}
	if f.Timeout <= 0 {
		return nil, UsageError("--timeout must be above zero")
	}
	return t, nil
}

// locate finds where the target is, and not yet as whom to call it.
func (f *ClientFlags) locate() (*Target, error) {
	t, err := f.target()
	if err != nil {
		return nil, err
	}
	return t, f.findEndpoint(t)
}

// resolve finds the target. The secret may be read from in, or asked for on a
// terminal.
func (v *Verb) resolve(ctx context.Context, in io.Reader) (*Target, error) {
	f := &v.Flags
	t, err := f.locate()
	if err != nil {
		return nil, err
	}
	if t.OnHost() && f.Region != "" && f.Region != t.Known.ID {
		if v.Explain {
			return nil, errExplainTrusted
		}
		return f.resolveTrusted(ctx, t, in)
	}
	err = f.findCredentials(t, in)
	if errors.Is(err, ErrNoAccessKey) {
		return nil, UsageError("%w: set ALIBABA_CLOUD_ACCESS_KEY_ID and ALIBABA_CLOUD_ACCESS_KEY_SECRET, or give --access-key-id and --access-key-secret-file, or --profile", err)
	}
	if err == nil && !v.Explain {
		f.preferNamedKey(ctx, t, in)
	}
	return t, err
}

// findCredentials finds whom to trust and as whom to call. This host's node gives what nothing else does.
func (f *ClientFlags) findCredentials(t *Target, in io.Reader) error {
	if err := t.readCA(); err != nil {
		return err
	}
	if t.OnHost() && !f.namesKey() {
		return t.signAs(t.host)
	}
	err := f.findKey(t, in)
	switch {
	case t.Known != nil:
	case errors.Is(err, ErrNoAccessKey):
		return t.borrowKey()
	case len(t.CA) == 0:
		t.borrowCA()
	}
	return err
}

// namesKey says that flags or environment ask for an access key. A profile that merely exists is for elsewhere.
func (f *ClientFlags) namesKey() bool {
	return f.flagsNameKey() || cmp.Or(firstEnv(idVariables...), firstEnv(profileVariables...)) != ""
}

func (f *ClientFlags) flagsNameKey() bool {
	return cmp.Or(f.accessKeyID, f.secretFile, f.profile, f.profileFile) != ""
}

// Scheme is how requests are to be signed; false for a word that is no scheme.
func (f *ClientFlags) Scheme() (s client.Signature, ok bool) {
	switch strings.ToLower(f.Signature) {
	case "v3", "":
		return client.V3, true
	case "v1":
		return client.V1, true
	case "v1-sha256":
		return client.V1SHA256, true
	}
	return client.V3, false
}

// findEndpoint takes the flag, a regions file, the environment, or what runs
// on this host. Where the flag or the environment names endpoints of the dev
// instance, that is known too, with its CA.
func (f *ClientFlags) findEndpoint(t *Target) error {
	switch {
	case len(f.Endpoints) > 0 && f.RegionsFile != "":
		return UsageError("--endpoint and --regions exclude each other")
	case f.RegionsFile != "":
		file, err := ReadRegionsFile(f.RegionsFile)
		if err != nil {
			return UsageError("--regions: %w", err)
		}
		return t.use(file, f.Region, f.RegionsFile)
	case len(f.Endpoints) > 0:
		t.Endpoints = f.Endpoints
	case firstEnv("MERIDIAN_ENDPOINT") != "":
		t.Endpoints = strings.Split(firstEnv("MERIDIAN_ENDPOINT"), ",")
	}
	t.caFile = cmp.Or(t.caFile, firstEnv("MERIDIAN_CA_FILE"))
	if len(t.Endpoints) == 0 {
		return f.useLocal(t)
	}
	if err := t.readCAVariable(); err != nil {
		return err
	}
	for i, e := range t.Endpoints {
		e = strings.TrimSpace(e)
		typed := e
		if !strings.Contains(e, "://") {
			e = "https://" + e
		}
		u, err := url.Parse(e)
		if err != nil || u.Hostname() == "" || u.Scheme != "https" && u.Scheme != "http" || strings.Trim(u.Path, "/") != "" || u.RawQuery != "" || u.User != nil {
			return UsageError("endpoint %q: want https://HOST:PORT or http://HOST:PORT, and nothing behind", redacted(u, typed))
		}
		t.Endpoints[i] = strings.TrimSuffix(e, "/")
	}
	dev, err := ReadDevFile()
	if err == nil { // another's broken dev file is of no interest here
		t.recognize(dev)
	}
	switch {
	case f.Region == "" || t.Known != nil && t.Known.ID == f.Region:
		return nil
	case t.Known != nil && len(f.Endpoints) == 0: // as "meridian dev env" names the first
		t.caFile = f.ca // each region has its own
		return t.use(dev, f.Region, "the dev instance")
	}
	return UsageError("--region chooses among the regions of --regions, of the dev instance, or that this host's node trusts; an endpoint names one by itself")
}

// useLocal makes this host's node or the dev instance the target.
func (f *ClientFlags) useLocal(t *Target) error {
	h, dev, err := findLocal()
	switch {
	case err != nil:
		return err
	case h == nil:
		return t.use(dev, f.Region, "the dev instance")
	}
	t.useHost(h)
	return nil
}

// redacted is an endpoint as it was typed, without a password in it.
func redacted(u *url.URL, typed string) string {
	if u != nil && u.User != nil {
		return u.Redacted()
	}
	return typed
}

// InRegion is the same session with another region of a file.
func (v *Verb) InRegion(ctx context.Context, s *Session, r *ReadyRegion) (*Session, error) {
	t := *s.Target
	if t.OnHost() && r.ID == t.Known.ID {
		return s.With(&t)
	}
	t.CA = nil
	t.caFile = v.Flags.ca
	t.take(r, "the file of regions")
	if err := t.readCA(); err != nil {
		return nil, err
	}
	if !v.Explain {
		v.Flags.preferNamedKey(ctx, &t, s.In)
	}
	return s.With(&t)
}

// readCA reads the authority to trust.
func (t *Target) readCA() error {
	if t.caFile == "" {
		return nil
	}
	pem, err := textfile.ReadFile(t.caFile, bounded.Settings)
	if errors.Is(err, fs.ErrNotExist) && t.caFile == firstEnv("MERIDIAN_CA_FILE") {
		return UsageError(`MERIDIAN_CA_FILE names a file that is gone: %s. If "meridian dev env" set it, dev was started anew since: eval it again`, t.caFile)
	}
	if err != nil {
		return UsageError("CA: %w", err)
	}
	t.CA = pem
	if len(t.caText) > 0 {
		t.CA = slices.Concat(pem, []byte("\n"), t.caText)
	}
	return nil
}

// use makes a region of a file the target.
func (t *Target) use(file *ReadyFile, id, source string) error {
	r, err := PickRegion(file, id, source)
	if err == nil {
		t.File = file
		t.take(r, source)
	}
	return err
}

func (t *Target) take(r *ReadyRegion, source string) {
	t.Known = r
	t.CA = []byte(r.CA)
	t.Endpoints = r.Endpoints
	if len(t.Endpoints) == 0 {
		t.Endpoints = r.HTTPEndpoints
	}
	t.caFile = cmp.Or(t.caFile, r.CAFile)
	if r.AccessKeyID != "" {
		t.AccessKeyID = r.AccessKeyID
		t.Secret = crypto.Secret(r.AccessKeySecret)
		t.KeySource = source
	}
}

// PickRegion finds a region of a file by its id; "" is the first.
func PickRegion(file *ReadyFile, id, source string) (*ReadyRegion, error) {
	var ids []string
	for i := range file.Regions {
		r := &file.Regions[i]
		if id == "" || r.ID == id {
			return r, nil
		}
		ids = append(ids, r.ID)
	}
	return nil, Fail(ExitNotFound, fmt.Errorf("%s has no region %q; it has %s", source, id, strings.Join(ids, ", ")))
}

// recognize finds the region of a file that the endpoints belong to.
func (t *Target) recognize(file *ReadyFile) {
	for i := range file.Regions {
		r := &file.Regions[i]
		ours := func(e string) bool { return slices.Contains(r.Endpoints, e) || slices.Contains(r.HTTPEndpoints, e) }
		if !slices.ContainsFunc(t.Endpoints, func(e string) bool { return !ours(e) }) {
			t.File = file
			t.Known = r
			t.caFile = cmp.Or(t.caFile, r.CAFile)
			return
		}
	}
}

// ErrNoAccessKey says that no access key was found. Where one may be given the
// command knows.
var ErrNoAccessKey = errors.New("no access key")

// idVariables hold the id of an access key, the first that is set.
var idVariables = []string{"ALIBABA_CLOUD_ACCESS_KEY_ID", "ALIBABACLOUD_ACCESS_KEY_ID", "ALICLOUD_ACCESS_KEY_ID"}

// secretVariables hold the secret of an access key, the first that is set.
var secretVariables = []string{"ALIBABA_CLOUD_ACCESS_KEY_SECRET", "ALIBABACLOUD_ACCESS_KEY_SECRET", "ALICLOUD_ACCESS_KEY_SECRET"}

// NamesSecret says whether a variable of the environment is one for the secret of an access key.
func NamesSecret(name string) bool { return slices.Contains(secretVariables, name) }

const fromFlags = "the flags"

// findKey takes the access key from the flags; or keeps what the region's file
// said; or takes it from the environment, or from the profile.
func (f *ClientFlags) findKey(t *Target, in io.Reader) error {
	envID := firstEnv(idVariables...)
	envSecret := firstEnv(secretVariables...)
	switch {
	case f.accessKeyID != "" || f.secretFile != "":
		t.AccessKeyID = cmp.Or(f.accessKeyID, envID)
		t.KeySource = fromFlags
		if t.AccessKeyID == "" {
			return UsageError("--access-key-secret-file needs --access-key-id")
		}
		secret, err := f.readSecret(t.AccessKeyID == envID, envSecret, in)
		t.Secret = secret
		return err
	case t.AccessKeyID != "":
		return nil
	case f.profile == "" && envID != "":
		if envSecret == "" {
			return UsageError("ALIBABA_CLOUD_ACCESS_KEY_ID is set, but ALIBABA_CLOUD_ACCESS_KEY_SECRET is not")
		}
		t.AccessKeyID = envID
		t.Secret = crypto.Secret(envSecret)
		t.KeySource = "the environment"
		return nil
	}
	p, err := f.readProfile()
	if err != nil {
		return err
	}
	if p != nil {
		t.AccessKeyID = p.AccessKeyID
		t.Secret = crypto.Secret(p.AccessKeySecret)
		t.KeySource = "profile " + p.Name
		return nil
	}
	if t.Known != nil && t.Known.AccessKeyID != "" {
		t.AccessKeyID = t.Known.AccessKeyID
		t.Secret = crypto.Secret(t.Known.AccessKeySecret)
		t.KeySource = "the dev instance"
		return nil
	}
	return ErrNoAccessKey
}

// maxSecret bounds a secret, in bytes.
const maxSecret = 4096

// readSecret reads the secret of an access key that a flag named: a file,
// stdin, the environment's for the same key, or the terminal.
func (f *ClientFlags) readSecret(sameAsEnv bool, envSecret string, in io.Reader) (crypto.Secret, error) {
	switch {
	case f.secretFile == "-":
		return ReadSecretFrom(in, "stdin")
	case f.secretFile != "":
		file, err := os.Open(f.secretFile)
		if err != nil {
			return nil, UsageError("--access-key-secret-file: %w", err)
		}
		defer file.Close()
		return ReadSecretFrom(file, f.secretFile)
	case sameAsEnv && envSecret != "":
		return crypto.Secret(envSecret), nil
	}
	if tty, ok := in.(*os.File); ok && term.IsTerminal(int(tty.Fd())) {
		fmt.Fprintf(os.Stderr, "Secret of access key %s: ", f.accessKeyID)
		secret, err := term.ReadPassword(int(tty.Fd()))
		fmt.Fprintln(os.Stderr)
		if err == nil && len(secret) == 0 {
			err = UsageError("no secret was entered")
		}
		return secret, err
	}
	return nil, UsageError("no secret for access key %s: give --access-key-secret-file FILE (- for stdin) or ALIBABA_CLOUD_ACCESS_KEY_SECRET with the same ALIBABA_CLOUD_ACCESS_KEY_ID", f.accessKeyID)
}

// ReadSecretFrom reads the one line of a secret; name is for errors.
func ReadSecretFrom(r io.Reader, name string) (crypto.Secret, error) {
	secret, err := textfile.ReadSecret(r, name, maxSecret)
	switch {
	case errors.Is(err, bounded.ErrTooLong):
		return nil, UsageError("%w: want one line with the secret", err)
	case err == nil && len(secret) == 0:
		return nil, UsageError("%s: want one line with the secret", name)
	}
	return secret, err
}

// firstEnv is the first variable that is set, without a line end behind it, as files and `echo` leave one.
func firstEnv(names ...string) string {
	for _, name := range names {
		if v := strings.TrimRight(os.Getenv(name), "\r\n"); v != "" {
			return v
		}
	}
	return ""
}
