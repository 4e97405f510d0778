package signin

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"meridian/cluster/api/client"
)

const workloadPrefix = "workload-"

// volatileClaims differ between the tokens of one workload.
var volatileClaims = []string{"exp", "iat", "nbf", "jti", "uti", "aio", "rh"}

// WorkloadCache is a client.SessionCache with one file for each workload and region.
type WorkloadCache struct {
	dir      Dir
	settings []string // those that a session depends on
	suffix   string   // of the files for this region
	warn     func(error)
}

// NewWorkloadCache returns the cache for a workload that calls the endpoints. It reports its failures to warn, because
// a command works without it as long as the token does.
func NewWorkloadCache(dir Dir, w client.Workload, endpoints []string, warn func(error)) *WorkloadCache {
	return &WorkloadCache{
		dir:      dir,
		settings: []string{w.RoleARN, w.ProviderARN, w.SessionName},
		suffix:   digest(slices.Sorted(slices.Values(endpoints))) + ".json",
		warn:     warn,
	}
}

func digest(parts []string) string {
	return fmt.Sprintf("%.16x", sha256.Sum256(fmt.Appendf(nil, "%q", parts)))
}

// prefix returns the start of the names of a workload's files. It depends on the token's claims, so that a token with
// another subject or group never gets the session. It returns "" for a malformed token.
func (c *WorkloadCache) prefix(token []byte) string {
	var claims map[string]json.RawMessage
	if !readClaims(token, &claims) {
		return ""
	}
	var stable []string
	for name, value := range claims {
		if !slices.Contains(volatileClaims, name) {
			stable = append(stable, fmt.Sprintf("%q:%s", name, value))
		}
	}
	slices.Sort(stable)
	return workloadPrefix + digest(append(stable, c.settings...)) + "-"
}

// Load returns the workload's session for these endpoints, or else one for others, which may be those of the partner.
func (c *WorkloadCache) Load(token []byte) (client.Session, bool) {
	prefix := c.prefix(token)
	if prefix == "" {
		return client.Session{}, false
	}
	own := prefix + c.suffix
	others := slices.DeleteFunc(c.list(prefix), func(name string) bool { return name == own })
	for _, name := range append([]string{own}, others...) {
		var s storedSession
		err := c.dir.read(name, &s)
		if err == nil && !s.isComplete() {
			err = errDamaged
		}
		if err == nil && time.Now().Before(s.Expires) {
			return s.session(), true
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) && name == own {
			c.warn(fmt.Errorf("ignoring the session in %s: %w", c.dir.Path(name), err))
		}
	}
	return client.Session{}, false
}

// Save stores a session, and deletes this user's expired ones.
func (c *WorkloadCache) Save(token []byte, s client.Session) {
	if err := c.dir.write(c.prefix(token)+c.suffix, newStoredSession(s)); err != nil {
		c.warn(fmt.Errorf("the session is not kept for later commands: %w", err))
		return
	}
	for _, name := range c.list(workloadPrefix) {
		var old storedSession
		// Another command may be about to replace a file that has only just expired.
		if c.dir.read(name, &old) != nil || time.Since(old.Expires) < time.Hour {
			continue
		}
		if err := os.Remove(c.dir.Path(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			c.warn(err)
		}
	}
}

func (c *WorkloadCache) list(prefix string) (names []string) {
	entries, _ := os.ReadDir(string(c.dir)) // Load and Save report an unusable directory
	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), prefix) {
			names = append(names, entry.Name())
		}
	}
	return names
}
