package setup

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"meridian/cluster/base/disk"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/install"
	"meridian/cmd/meridian/internal/target"
)

// nodeView is the output of init, join and start, and part of the output of restore and recover.
type nodeView struct {
	Region      string `json:"region"`
	Node        string `json:"node"`
	Started     bool   `json:"started"`
	Endpoint    string `json:"endpoint"`
	Config      string `json:"config"`
	CAFile      string `json:"ca_file,omitempty"`
	AccessKeyID string `json:"access_key_id"`
	SecretFile  string `json:"access_key_secret_file"`
	RootKeyFile string `json:"root_key_file"` // empty if the host has only its node key
	// RecoveryKeyFile is the recovery key with which this command has created the region.
	RecoveryKeyFile string   `json:"recovery_key_file,omitempty"`
	Key             string   `json:"key,omitempty"`         // the alias of the key that this command has created
	Token           string   `json:"token,omitempty"`       // lets two hosts join; not set by join
	FormerData      string   `json:"former_data,omitempty"` // where the old node's data is kept
	Replaces        string   `json:"replaces,omitempty"`    // the member that start has replaced
	Problems        []string `json:"problems,omitempty"`
	DiskWarning     string   `json:"disk_warning,omitempty"`
}

// Results returns an example of each command's JSON output, keyed by command names, for generating the schema.
func Results() map[string]any {
	return map[string]any{
		"init, join":              nodeView{},
		"start":                   nodeView{},
		"backup restore, recover": restoredNodeView{},
	}
}

func (h *host) view() nodeView {
	c := h.node
	v := nodeView{
		Region:      c.Region.ID,
		Node:        c.Node.ID,
		Started:     !h.noStart,
		Endpoint:    c.AdvertisedEndpoint(),
		Config:      h.configFile,
		CAFile:      c.Listen.API.TLS.CA,
		AccessKeyID: c.Access.Root.ID,
		SecretFile:  strings.TrimPrefix(string(c.Access.Root.Secret), "file://"),
		RootKeyFile: c.Seal.Path,
		FormerData:  h.oldDataDir,
		DiskWarning: disk.FullVolumeWarning(c.Node.Data, c.AuditDir()),
	}
	if !install.Exists(c.Seal.Path) && c.Seal.HasNodeKey() {
		v.RootKeyFile = ""
	}
	if h.madeWithRecoveryKey {
		v.RecoveryKeyFile = resolvePath(h.recoveryKey)
	}
	return v
}

// write prints the view for people. If dir is not a default directory, it adds the export line that other commands need
// in order to find the node.
func (v *nodeView) write(w io.Writer, dir string) {
	shell := ""
	if !slices.Contains(target.NodeDirs(), dir) {
		shell = fmt.Sprintf("export %s=%s", target.DirVariable, cliout.ShellQuote(dir))
	}
	cliout.Fields(w,
		"region", v.Region,
		"node", v.Node,
		"replaces", v.Replaces,
		"endpoint", v.Endpoint,
		"clients trust", v.CAFile,
		"access key", v.AccessKeyID+", with its secret in "+v.SecretFile,
		"first key", v.Key,
		"configuration", v.Config,
		"old data", v.FormerData,
		"for other commands", shell,
	)
	if v.DiskWarning != "" {
		fmt.Fprintf(w, "\n! %s.\n", v.DiskWarning)
	}
}

// writeKeyAdvice tells the operator of a new region which key to keep outside its hosts.
func (v *nodeView) writeKeyAdvice(w io.Writer) {
	switch {
	case v.RecoveryKeyFile != "":
		fmt.Fprintf(w, "\n! Copy %s to two safe places offline, then delete it from this host. The nodes do not need "+
			"it, but without it no backup can be restored once the hosts are lost.\n", v.RecoveryKeyFile)
	case v.RootKeyFile == "":
		fmt.Fprintln(w, "\n! Keep the region's recovery key offline: without it, no backup can be restored once the "+
			"hosts are lost.")
	default:
		fmt.Fprintf(w, "\n! Keep a copy of %s outside these hosts: without it, every key in the region is lost.\n",
			v.RootKeyFile)
	}
}
