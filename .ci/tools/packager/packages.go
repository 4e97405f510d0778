package main

import (
	"bytes"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/goreleaser/nfpm/v2"
	"github.com/goreleaser/nfpm/v2/deb"
	"github.com/goreleaser/nfpm/v2/files"
	"github.com/goreleaser/nfpm/v2/rpm"
)

const description = `Self-hosted, multi-region key management service
Meridian replicates its keys with Raft and serves the RPC API of Alibaba
Cloud KMS. This package has the server, the command line and a systemd unit.`

func writeDeb(w io.Writer, b *build) error {
	return writePackage(w, b, deb.Default, "passwd", []file{
		{path: "usr/share/doc/meridian/copyright", mode: 0o644, content: b.license},
		{path: "usr/share/doc/meridian/THIRD_PARTY_LICENSES", mode: 0o644, content: b.thirdParty},
		{path: "usr/share/zsh/vendor-completions/_meridian", mode: 0o644, content: b.completions["zsh"]},
	})
}

func writeRPM(w io.Writer, b *build) error {
	return writePackage(w, b, rpm.DefaultRPM, "/usr/sbin/useradd", []file{
		{path: "usr/share/licenses/meridian/", mode: 0o755},
		{path: "usr/share/licenses/meridian/LICENSE", mode: 0o644, content: b.license},
		{path: "usr/share/licenses/meridian/THIRD_PARTY_LICENSES", mode: 0o644, content: b.thirdParty},
		{path: "usr/share/zsh/site-functions/_meridian", mode: 0o644, content: b.completions["zsh"]},
	})
}

// writePackage writes a package in one format. useradd names the dependency that provides that program, and own lists
// the files whose paths depend on the format.
func writePackage(w io.Writer, b *build, format nfpm.Packager, useradd string, own []file) error {
	common, err := packageFiles(b)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "meridian-package-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	contents, err := stage(dir, append(common, own...))
	if err != nil {
		return err
	}
	scripts := filepath.Join(b.root, "deploy", "packaging")
	info := &nfpm.Info{
		Name: "meridian", Version: b.version, Arch: b.arch, MTime: b.date, DisableGlobbing: true,
		Description: description, License: "Apache-2.0", Maintainer: "The Meridian authors",
		Section: "admin", Priority: "optional",
		Overridables: nfpm.Overridables{
			Contents: contents,
			Depends:  []string{useradd},
			Scripts: nfpm.Scripts{
				PostInstall: filepath.Join(scripts, "postinstall"),
				PreRemove:   filepath.Join(scripts, "preremove"),
				PostRemove:  filepath.Join(scripts, "postremove"),
			},
			RPM: nfpm.RPM{BuildHost: "localhost"}, // The default is this machine's name.
		},
	}
	return format.Package(nfpm.WithDefaults(info), w)
}

// packageFiles returns the files that both formats have. The package internal/install recognizes a package by the
// paths of the binary and the unit.
func packageFiles(b *build) ([]file, error) {
	pod, err := b.readDeployFile("kubernetes/meridian-k8s-plugin.yaml")
	if err != nil {
		return nil, err
	}
	list := []file{
		{path: "usr/bin/meridian", mode: 0o755, content: b.binary},
		{path: "usr/bin/" + agePlugin, mode: 0o777, link: "meridian"},
		{path: "usr/share/doc/meridian/", mode: 0o755},
		{path: "usr/share/meridian/", mode: 0o755},
		{path: "usr/share/meridian/meridian-k8s-plugin.yaml", mode: 0o644, content: pod},
		{path: "usr/share/bash-completion/completions/meridian", mode: 0o644, content: b.completions["bash"]},
		{path: "usr/share/fish/vendor_completions.d/meridian.fish", mode: 0o644, content: b.completions["fish"]},
	}
	for _, name := range []string{"meridian@.service", "meridian-audit@.service", "meridian-k8s-plugin.service"} {
		unit, err := b.readDeployFile("systemd/" + name)
		if err != nil {
			return nil, err
		}
		list = append(list, file{path: "usr/lib/systemd/system/" + name, mode: 0o644, content: withPackagedBinary(unit)})
	}
	list = append(list, below("usr/share/doc/meridian/", b.manual)...)
	return append(list, below("usr/share/man/man1/", b.manPages)...), nil
}

func (b *build) readDeployFile(name string) ([]byte, error) {
	return os.ReadFile(filepath.Join(b.root, "deploy", name))
}

// withPackagedBinary returns a unit that runs the package's binary.
func withPackagedBinary(unit []byte) []byte {
	return bytes.ReplaceAll(unit, []byte("/usr/local/bin/meridian"), []byte("/usr/bin/meridian"))
}

// stage writes the files to dir, because nfpm reads them from disk, and returns their descriptions.
func stage(dir string, list []file) (files.Contents, error) {
	var contents files.Contents
	for i, f := range list {
		content := &files.Content{Destination: "/" + f.path, FileInfo: &files.ContentFileInfo{Mode: fs.FileMode(f.mode)}}
		contents = append(contents, content)
		if f.isDir() {
			content.Type = files.TypeDir
			continue
		}
		if f.link != "" {
			content.Type = files.TypeSymlink
			content.Source = f.link
			continue
		}
		content.Source = filepath.Join(dir, fmt.Sprint(i))
		if err := os.WriteFile(content.Source, f.content, 0o600); err != nil {
			return nil, err
		}
	}
	return contents, nil
}
