package config

import (
	"errors"
	"io/fs"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"meridian/cmd/meridian/internal/provider"
	"meridian/store/seal"
)

// Values of Seal.Type.
const (
	SealFile    = "file"
	SealTransit = "transit"
	SealCommand = "command"
)

// ProgramAdvice names the flags with which a host joins or restores a region whose seal.type is command.
const ProgramAdvice = "add --set seal.command.encrypt=PROGRAM,ARGUMENT --set seal.command.decrypt=PROGRAM,ARGUMENT, " +
	"or --set seal.type=file to keep the node key in a plain file"

// defaultTokenFile is the default of seal.transit.token_file, in the configuration's directory.
const defaultTokenFile = "transit.token"

// sharedSealSettings are the settings that a joining or restored node inherits. They include no program and no file
// whose content is sent anywhere: a member or a backup must not be able to run code on another host, or read its files.
var sharedSealSettings = []string{
	"seal.type", "seal.transit.address", "seal.transit.mount", "seal.transit.key", "seal.transit.namespace",
	"seal.transit.ca_file",
}

// Inherited returns those of a region's PATH=VALUE settings that a new node accepts. A host that sets seal.type itself
// (ownProvider) accepts nothing about the seal.
func Inherited(settings []string, ownProvider bool) []string {
	return slices.DeleteFunc(slices.Clone(settings), func(setting string) bool {
		path, _, _ := strings.Cut(setting, "=")
		return strings.HasPrefix(path, "seal.") && (ownProvider || !slices.Contains(sharedSealSettings, path))
	})
}

// NewNodeKey returns the node's key with its provider. It reads no file and calls no provider.
func (s *Seal) NewNodeKey() *seal.NodeKey {
	var protector seal.Protector
	switch s.Type {
	case SealTransit:
		protector = provider.Transit(s.Transit)
	case SealCommand:
		protector = provider.Command(s.Command)
	}
	return seal.NewNodeKey(s.NodeKey, protector)
}

// HasNodeKey reports whether the file of the node key, or of its successor, exists.
func (s *Seal) HasNodeKey() bool { return hasNodeKey(s.NodeKey) }

func hasNodeKey(path string) bool {
	_, errKey := os.Lstat(path)
	_, errSuccessor := os.Lstat(path + seal.PendingSuffix)
	return errKey == nil || errSuccessor == nil
}

// setSealDefaults sets the defaults that depend on other settings. hasDir is false if l.dir is merely the working
// directory, which may differ at the next start.
func (l *Loaded) setSealDefaults(hasDir bool) {
	c := &l.Config
	if c.Seal.Type == SealTransit && c.Seal.Transit.TokenFile == "" {
		c.Seal.Transit.TokenFile = filepath.Join(l.dir, defaultTokenFile)
	}
	if c.Seal.NodeKey != "" {
		return
	}
	// The configuration's directory is the first choice, because it is often on another disk than the data. It is
	// read-only under the systemd unit of early releases. A key that exists is used wherever it is.
	name := c.Node.ID + "-seal.key"
	c.Seal.NodeKey = filepath.Join(filepath.Dir(filepath.Clean(c.Node.Data)), name)
	preferred := filepath.Join(l.dir, name)
	if !hasDir || c.isInData(preferred) {
		return
	}
	if hasNodeKey(preferred) || isWritableOrMissing(l.dir) && !c.Seal.HasNodeKey() {
		c.Seal.NodeKey = preferred
	}
}

func isWritableOrMissing(dir string) bool {
	const writeAndSearch = 0o3
	err := syscall.Access(dir, writeAndSearch)
	return err == nil || errors.Is(err, fs.ErrNotExist)
}

// isInData reports whether path is inside node.data, as written or after following links.
func (c *Config) isInData(path string) bool {
	data := c.Node.Data
	return data != "" && (isWithin(data, path) || isWithin(followLinks(data), followLinks(path)))
}

// checkSeal checks the section seal.
func (c *checker) checkSeal() {
	cfg := &c.l.Config
	s := &cfg.Seal
	c.require("seal.path", s.Path, "the root key file; generate one with: meridian seal keygen PATH")
	if s.Path != "" && cfg.isInData(s.Path) {
		c.fail("seal.path", "is inside node.data: any copy of the data would include the root key")
	}
	switch {
	case s.NodeKey == "":
	case cfg.isInData(s.NodeKey):
		c.fail("seal.node_key", "is inside node.data: any copy of the data would include the node key")
	case followLinks(s.NodeKey) == followLinks(s.Path):
		c.fail("seal.node_key", "is the same file as seal.path, but the node overwrites its node key")
	}
	switch s.Type {
	case SealTransit:
		c.checkTransit(&s.Transit)
	case SealCommand:
		c.checkProgram("seal.command.encrypt", s.Command.Encrypt)
		c.checkProgram("seal.command.decrypt", s.Command.Decrypt)
	case SealFile:
		if s.Transit.Address != "" || len(s.Command.Encrypt)+len(s.Command.Decrypt) > 0 {
			c.fail("seal.type", "is file, so the configured provider would not protect the node key: set it to "+
				"transit or command, or remove the provider's settings")
		}
	default:
		c.fail("seal.type", "is %q; must be file, transit or command", s.Type)
	}
}

var (
	transitName = regexp.MustCompile(`^\w[\w.-]*$`)
	transitPath = regexp.MustCompile(`^(\w[\w.-]*/?)+$`)
)

func (c *checker) checkTransit(t *Transit) {
	if c.require("seal.transit.address", t.Address,
		"the URL of Vault or OpenBao, such as https://vault.internal:8200") {
		// The messages omit the address, which may include a password.
		u, err := url.Parse(t.Address)
		switch {
		case err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Hostname() == "" || u.User != nil ||
			u.RawQuery != "" || u.Fragment != "":
			c.fail("seal.transit.address",
				"must be a URL without a user or a query, such as https://vault.internal:8200")
		case u.Scheme == "http" && u.Hostname() != "localhost" && !net.ParseIP(u.Hostname()).IsLoopback():
			c.fail("seal.transit.address", "must use https unless it is a loopback address: it carries the node key")
		}
	}
	if c.require("seal.transit.key", t.Key, "the name of the transit key") && !transitName.MatchString(t.Key) {
		c.fail("seal.transit.key", "is %q; must be a name such as meridian", t.Key)
	}
	if !transitPath.MatchString(t.Mount) {
		c.fail("seal.transit.mount", "is %q; must be a path such as transit", t.Mount)
	}
	if t.Namespace != "" && !transitPath.MatchString(t.Namespace) {
		c.fail("seal.transit.namespace", "is %q; must be a path such as team/kms", t.Namespace)
	}
}

func (c *checker) checkProgram(path string, argv []string) {
	switch {
	case len(argv) == 0 || argv[0] == "":
		c.fail(path, "is missing: a program and its arguments, such as [/usr/local/bin/hsm, %s]. Each host sets "+
			"its own, because programs are not inherited from a region or a backup",
			strings.TrimPrefix(path, "seal.command."))
	case !filepath.IsAbs(argv[0]) && strings.ContainsAny(argv[0], "/ "):
		c.fail(path, "must begin with an absolute path or a name in PATH, and have each argument as an item of its own")
	}
}
