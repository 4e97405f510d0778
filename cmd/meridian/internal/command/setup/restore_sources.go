package setup

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"meridian/cluster/backup"
	"meridian/cluster/membership/join"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/config"
	"meridian/cmd/meridian/internal/install"
)

// backupDirs returns the directories in which the region may have left its revocation list: backups.to according to
// the backup, to --set and to the replaced node.
func (r *restorer) backupDirs(saved join.Settings) (dirs []string) {
	for _, dir := range []string{lastValue(saved.Values, "backups.to"), lastValue(r.set, "backups.to")} {
		if dir != "" && !filepath.IsAbs(dir) {
			dir = filepath.Join(r.dir, dir)
		}
		dirs = append(dirs, dir)
	}
	if r.node != nil {
		dirs = append(dirs, r.node.Backups.To)
	}
	return slices.DeleteFunc(dirs, func(dir string) bool { return dir == "" })
}

// commandFor returns the running command, with file as its backup.
func (r *restorer) commandFor(file string) string {
	words := []string{"meridian backup restore", cliout.ShellQuote(file)}
	r.flags.Visit(func(f *pflag.Flag) {
		values := []string{f.Value.String()}
		if list, ok := f.Value.(pflag.SliceValue); ok {
			values = list.GetSlice()
		}
		for _, value := range values {
			switch f.NoOptDefVal {
			case "":
				words = append(words, "--"+f.Name, cliout.ShellQuote(value))
			case value:
				words = append(words, "--"+f.Name)
			default:
				words = append(words, "--"+f.Name+"="+cliout.ShellQuote(value))
			}
		}
	})
	return strings.Join(words, " ")
}

// keepsRootAccessKey reports whether root's access key comes from the replaced node, because the backup's may have
// leaked and been replaced since. That is so unless the node has lost its own file with the secret.
func (r *restorer) keepsRootAccessKey() bool {
	return r.node != nil && (r.isRootSecretInPlace(r.node) || install.Exists(filepath.Join(r.dir, rootSecretFile)))
}

// regionSettings returns the secret files to write and the PATH=VALUE settings that the restored node starts from.
func (r *restorer) regionSettings(saved join.Settings) (install.Files, []string, error) {
	files, values := install.SharedSettings(r.dir, saved)
	if !r.keepsRootAccessKey() {
		return files, values, nil
	}
	own, err := r.node.Settings("access.root")
	values = slices.DeleteFunc(slices.Clone(values), func(v string) bool { return strings.HasPrefix(v, "access.root.") })
	return install.Files{}, append(values, own...), err
}

// compareRootSecret warns if the restored node will not use the backup's root secret. It fails if the secret that is
// kept cannot be read.
func (r *restorer) compareRootSecret(cfg *config.Config, saved join.Settings) error {
	if !r.keepsRootAccessKey() || r.rootSecret != "" {
		r.warnIfOtherRootSecret(cfg, saved)
		return nil
	}
	secret, err := cfg.Access.Root.Secret.Read(os.LookupEnv)
	defer secret.Wipe()
	if err != nil {
		return fmt.Errorf("the root secret of %s cannot be kept: %w; repair it, or pass --root-secret", r.replace, err)
	}
	if !bytes.Equal(secret, saved.RootSecret) {
		r.WarnAlways("the backup's root secret differs from this host's, and stays invalid: the region keeps the one in %s",
			cfg.Access.Root.Secret)
	}
	return nil
}

// warnings returns the advice that applies to this restore, in addition to that of the plan.
func (r *restorer) warnings(cfg *config.Config, b *backup.Checked, hasList bool) (all []string) {
	restored := "The settings and the transport key"
	if !r.keepsRootAccessKey() && r.rootSecret == "" {
		restored = "Root's access key, the settings and the transport key"
	}
	all = append(all, restored+" come from the backup: if you changed any of them after the backup, repeat the change")
	hasAddress := func(m protocol.Peer) bool { return m.Address == cfg.Advertised() }
	if !slices.ContainsFunc(slices.Concat(b.Members, b.Sequel.Members), hasAddress) {
		all = append(all, "The address is new: update the clients, the balancers and the regions that trust this one "+
			"(meridian region trust)")
	}
	switch formerDir := lastValue(b.Settings.Values, "backups.to"); {
	case !hasList && r.destroyed == "" && formerDir != "":
		all = append(all, "No list of destroyed keys was found. The region kept a list that you can pass to "+
			"--destroyed: "+backup.Dir(formerDir).ListPath(b.Region))
	case hasList && r.destroyed != "" && b.Sequel.Index == 0:
		all = append(all, r.destroyed+" is older than the backup and was not used")
	}
	if !hasList {
		all = append(all, "Without a list of destroyed keys, a root key or other key holder that was removed after the "+
			"backup opens the region again: remove it again (meridian seal status)")
	}
	return all
}
