package setup

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"meridian/cmd/meridian/internal/cli"
)

// nodeView is the node that a host has become.
type nodeView struct {
	Region      string   `json:"region"`
	Node        string   `json:"node"`
	Started     bool     `json:"started"`
	Endpoint    string   `json:"endpoint"`
	Config      string   `json:"config"`
	CAFile      string   `json:"ca_file,omitempty"`
	AccessKeyID string   `json:"access_key_id"`
	SecretFile  string   `json:"access_key_secret_file"`
	RootKeyFile string   `json:"root_key_file"`
	Key         string   `json:"key,omitempty"`         // of init: the alias of the first one
	Token       string   `json:"token,omitempty"`       // for two hosts to join; not of join
	FormerData  string   `json:"former_data,omitempty"` // that was set aside
	Problems    []string `json:"problems,omitempty"`
}

// Results is what each verb prints under --output json, for the schema.
func Results() map[string]any {
	return map[string]any{"init, join": nodeView{}, "backup restore, recover": successorView{}}
}

func (h *host) view() nodeView {
	c := h.node
	return nodeView{
		Region: c.Region.ID, Node: c.Node.ID, Started: !h.noStart, Endpoint: c.Endpoint(), Config: h.file, CAFile: c.Listen.API.TLS.CA,
		AccessKeyID: c.Access.Root.ID, SecretFile: strings.TrimPrefix(string(c.Access.Root.Secret), "file://"), RootKeyFile: c.Seal.Path, FormerData: h.aside,
	}
}

func (v *nodeView) write(w io.Writer, dir string) {
	shell := ""
	if !slices.Contains(cli.NodeDirs(), dir) {
		shell = fmt.Sprintf("export %s=%s", cli.DirVariable, cli.ShellQuote(dir))
	}
	cli.Fields(w, "region", v.Region, "node", v.Node, "endpoint", v.Endpoint, "clients trust", v.CAFile,
		"access key", v.AccessKeyID+", its secret is in "+v.SecretFile, "first key", v.Key, "configuration", v.Config, "old data", v.FormerData, "for other verbs", shell)
}
