package target

import (
	"cmp"
	"errors"
	"io/fs"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"meridian/cluster/api/client"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/config"
	"meridian/cmd/meridian/internal/kms"
	"meridian/cmd/meridian/internal/signin"
)

// ClientFlags holds the flags that select the endpoints and the access key. Missing values come from the environment
// and then from the profile of Alibaba Cloud's CLI. Without any endpoint, the target is that of a login, or else this
// host's node or the running dev instance, with its root access key.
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

	warnedRegions []string // those of which CheckHostCaller has warned
}

// AddTo declares the flags on a command and its subcommands. timeout is the default of --timeout.
func (f *ClientFlags) AddTo(c *cobra.Command, timeout time.Duration) {
	p := c.PersistentFlags()
	p.StringSliceVar(&f.Endpoints, "endpoint", nil,
		"`URL` of a node, or of several nodes in one region (MERIDIAN_ENDPOINT)")
	p.StringVar(&f.Region, "region", "",
		"`ID` of the region; the command fails if another one responds (MERIDIAN_REGION)")
	p.StringVar(&f.RegionsFile, "regions", "", "`FILE` that describes regions (YAML or JSON), such as a ready file")
	p.StringVar(&f.accessKeyID, "access-key-id", "", "`ID` of the access key (ALIBABA_CLOUD_ACCESS_KEY_ID)")
	p.StringVar(&f.secretFile, "access-key-secret-file", "",
		"`FILE` with the access key secret, - for stdin (ALIBABA_CLOUD_ACCESS_KEY_SECRET)")
	p.StringVar(&f.ca, "ca", "",
		"PEM `FILE` of a CA to trust in addition to the system CAs (MERIDIAN_CA_FILE, or as Base64 in MERIDIAN_CA)")
	p.StringVar(&f.profileFile, "config", "", "the official CLI's profile `FILE` (default ~/.aliyun/config.json)")
	p.StringVar(&f.profile, "profile", "",
		"`NAME` of the profile to use (ALIBABA_CLOUD_PROFILE; default: the current profile)")
	p.StringVar(&f.Signature, "signature", "v3", "`SCHEME` for signing requests: v3, v1 or v1-sha256")
	p.StringVar(&f.consistency, "consistency", "default",
		"read consistency `LEVEL`: default (reads reflect all acknowledged writes) or linearizable")
	p.Uint64Var(&f.minIndex, "min-index", 0, "minimum `INDEX` that reads must reflect, taken from an earlier response")
	p.DurationVar(&f.Timeout, "timeout", timeout, "timeout for each attempt on a node")
}

// Target is the client configuration for one region, together with where its parts came from.
type Target struct {
	client.Config
	Named           string           // the region that the user has named, which the server must confirm; may be empty
	EndpointSource  string           // where the endpoints came from
	KeySource       string           // where the access key or the token came from, for error messages
	Login           *signin.Settings // set if the session comes from a login
	LoginName       string           // of that login
	Known           *ReadyRegion     // the region's description, or nil if only its endpoints are known
	File            *ReadyFile       // the file that Known came from; nil for this host's node
	Partner         *PartnerRegion   // the region that is paired with Config.Region, if the environment or File names it
	CAFile          string           // the PEM file that CA is read from, if any
	ExcludesPartner bool             // the partner may not stand in for the named region

	caText []byte    // the PEM from caVariable, which is trusted in addition to CAFile
	host   *hostNode // set if the target is this host's node
	home   *Target   // the trusting region through which this one was found, if any

	locatedBy  *signin.Login // set if the endpoints come from a login
	isKeyNamed bool          // a flag has named the access key or its profile
	hostCaller hostCaller    // set if the access key comes from this host's files
}

// baseTarget validates the flags for signature, consistency and timeout, and returns a target with only those settings.
func (f *ClientFlags) baseTarget() (*Target, error) {
	t := &Target{Config: client.Config{Timeout: f.Timeout, MinIndex: f.minIndex}, CAFile: f.ca}
	var ok bool
	t.Signature, ok = f.Scheme()
	if !ok {
		return nil, clierr.UsageError("--signature %q: expected v3, v1 or v1-sha256", f.Signature)
	}
	switch f.consistency {
	case "default", "":
	case "linearizable":
		t.Linearizable = true
	default:
		return nil, clierr.UsageError("--consistency %q: expected default or linearizable", f.consistency)
	}
	if f.Timeout <= 0 {
		return nil, clierr.UsageError("--timeout must be greater than zero")
	}
	return t, nil
}

// ID returns the id that the settings give the target's region, or "" if they have only its endpoints.
func (t *Target) ID() string {
	if t.Known != nil {
		return t.Known.ID
	}
	return cmp.Or(t.Region, t.Named)
}

// Locate returns the target with its endpoints. The caller still has to find its credentials. loginRegion selects among
// the logins.
func (f *ClientFlags) Locate(loginRegion string) (*Target, error) {
	t, err := f.baseTarget()
	if err != nil {
		return nil, err
	}
	return t, f.findEndpoint(t, loginRegion)
}

// Scheme returns the signature scheme that --signature selects, and false if the value is invalid.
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

// findEndpoint sets the target's endpoints from --endpoint, --regions, the environment, a login, or the node or dev
// instance on this host. If explicit endpoints belong to the dev instance, the target also gets that region's
// description and CA.
func (f *ClientFlags) findEndpoint(t *Target, loginRegion string) error {
	switch {
	case len(f.Endpoints) > 0 && f.RegionsFile != "":
		return clierr.UsageError("--endpoint and --regions cannot be used together")
	case f.RegionsFile != "":
		file, err := ReadRegionsFile(f.RegionsFile)
		if err != nil {
			return clierr.UsageError("--regions: %w", err)
		}
		return t.useRegionOfFile(file, f.Region, f.RegionsFile)
	case len(f.Endpoints) > 0:
		t.Endpoints = f.Endpoints
		t.EndpointSource = "--endpoint"
	case firstEnv("MERIDIAN_ENDPOINT") != "":
		t.Endpoints = config.SplitList(firstEnv("MERIDIAN_ENDPOINT"))
		t.EndpointSource = "MERIDIAN_ENDPOINT"
	}
	t.CAFile = cmp.Or(t.CAFile, firstEnv("MERIDIAN_CA_FILE"))
	if len(t.Endpoints) == 0 {
		if isUsed, err := f.useLoginRegion(t, loginRegion); isUsed || err != nil {
			return err
		}
		return f.useLocal(t)
	}
	if err := t.readCAVariable(); err != nil {
		return err
	}
	if err := normalizeEndpoints(t.Endpoints); err != nil {
		return err
	}
	isInPair := false
	if len(f.Endpoints) == 0 {
		var err error
		isInPair, err = t.usePairEnv(f.Region)
		if err != nil {
			return err
		}
	}
	dev, err := ReadDevFile()
	if err == nil { // with explicit endpoints, an unreadable dev file does not matter
		t.matchRegion(dev)
	}
	if f.hasOnlyAWSSettings(t) {
		if t.Known != nil {
			t.CAFile = f.ca
			return t.useRegionOfFile(dev, cmp.Or(f.Region, t.Known.ID), dev.name())
		}
		if h := t.hostOfEndpoints(); h != nil && !f.hasExplicitKey() {
			t.Region = ""
			t.Partner = nil // root's access key is regional
			t.useHost(h)
			return nil
		}
	}
	// "meridian dev env" exports only one region's endpoints.
	if t.Known != nil && len(f.Endpoints) == 0 && f.Region != "" && !isInPair && t.Known.ID != f.Region {
		t.CAFile = f.ca // each region has its own CA
		return t.useRegionOfFile(dev, f.Region, dev.name())
	}
	if t.Partner != nil && f.Region != "" && !isInPair { // the variables describe another pair
		t.Region = ""
		t.Partner = nil
	}
	return nil
}

// hasOnlyAWSSettings reports whether the endpoints come from the settings of --aws, and no login belongs to them. Such
// settings have no credentials for meridian, so they must not hide the local deployment that they describe.
func (f *ClientFlags) hasOnlyAWSSettings(t *Target) bool {
	if len(f.Endpoints) > 0 || Getenv("AWS_ENDPOINT_URL_KMS") == "" || Getenv("ALIBABA_CLOUD_ENDPOINT") != "" {
		return false
	}
	logins, err := Logins() // the search for credentials reports an error
	return err == nil && loginAt(logins, t.Endpoints) == nil && !f.selectsWorkload()
}

// normalizeEndpoints checks endpoints as the user typed them, and converts each in place to a URL without a path.
func normalizeEndpoints(endpoints []string) error {
	for i, e := range endpoints {
		e = strings.TrimSpace(e)
		typed := e
		if !strings.Contains(e, "://") {
			e = "https://" + e
		}
		u, err := url.Parse(e)
		if err != nil || !isEndpointURL(u) {
			return clierr.UsageError(
				"endpoint %q: expected https://HOST:PORT or http://HOST:PORT, with nothing after the port",
				redactEndpoint(u, typed))
		}
		endpoints[i] = strings.TrimSuffix(e, "/")
	}
	return nil
}

// isEndpointURL reports whether u is an HTTP or HTTPS URL that has a host and no user, path or query.
func isEndpointURL(u *url.URL) bool {
	isHTTP := u.Scheme == "https" || u.Scheme == "http"
	hasPath := strings.Trim(u.Path, "/") != ""
	return isHTTP && u.Hostname() != "" && u.User == nil && !hasPath && u.RawQuery == ""
}

// useLocal makes this host's node or the dev instance the target.
func (f *ClientFlags) useLocal(t *Target) error {
	h, dev, err := findLocal()
	switch {
	case err != nil:
		return err
	case h == nil:
		return t.useRegionOfFile(dev, f.Region, sourceDev)
	}
	t.useHost(h)
	return nil
}

// redactEndpoint returns an endpoint as the user typed it, with any password masked.
func redactEndpoint(u *url.URL, typed string) string {
	if u != nil && u.User != nil {
		return u.Redacted()
	}
	return typed
}

// readCA sets t.CA from the target's CA file, if it has one, plus the certificates from caVariable.
func (t *Target) readCA() error {
	if t.CAFile == "" {
		return nil
	}
	pem, err := readCAFile(t.CAFile)
	if errors.Is(err, fs.ErrNotExist) && t.CAFile == firstEnv("MERIDIAN_CA_FILE") {
		return clierr.UsageError("MERIDIAN_CA_FILE points to a file that does not exist: %s. "+
			"If \"meridian dev env\" set it, the dev instance has restarted since then: eval its output again",
			t.CAFile)
	}
	if err != nil {
		return clierr.UsageError("CA: %w", err)
	}
	t.CA = pem
	if len(t.caText) > 0 {
		t.CA = slices.Concat(pem, []byte("\n"), t.caText)
	}
	return nil
}

// firstEnv returns the value of the first of these environment variables that is not empty, as Getenv reads it.
func firstEnv(names ...string) string {
	for _, name := range names {
		if v := Getenv(name); v != "" {
			return v
		}
	}
	return ""
}

// Getenv returns the value of an environment variable without the blanks and line breaks at its end.
func Getenv(name string) string { return config.TrimVariable(os.Getenv(name)) }

// NamedRegion returns the check of the target's region, or nil if the user has named none. This host's node and the dev
// instance need no check, because their ids and endpoints come from the servers' own files.
func (t *Target) NamedRegion() *kms.NamedRegion {
	isLocal := t.IsHostNode() || t.IsDev()
	if t.Named == "" || isLocal && t.Known.ID == t.Named {
		return nil
	}
	named := &kms.NamedRegion{
		ID:                t.Named,
		Source:            t.EndpointSource,
		IsExclusive:       t.ExcludesPartner,
		MayBeOtherService: t.File != nil || t.Partner != nil, // the settings name it, and a proxy may drop its header
	}
	if len(t.PartnerEndpoints) > 0 {
		named.Failover = t.Partner.ID
	}
	return named
}
