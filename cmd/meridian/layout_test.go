package main

import (
	"errors"
	"fmt"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/fstest"
)

// modulePath is the module path of go.mod: imports below it are the project's own.
const modulePath = "meridian"

// codeFolders are the only top-level folders that may hold Go files.
var codeFolders = []string{"cmd", "crypto", "store", "cluster", "deploy"}

// forAll are the layers that every other may import.
var forAll = []string{"store/bounded", "store/textfile", "store/typo"}

// layer is a folder with everything below it that is no layer of its own.
type layer struct {
	folder  string
	imports []string // the layers that it may import, besides itself
	never   []string // packages from outside, with everything below them, that would betray what the layer is for; tests may use them
}

// layers says which way imports run, from the outermost layer inwards:
//
//	cmd -> cluster/{api,access,migrate} -> cluster -> cluster/{lease,transport} -> store -> crypto
//
// and within the command
//
//	main -> {keys,users,region,move,serve,setup,backups,dev,load} -> cli -> {config,devregion}
//
// The client is what command line and migration speak through; it stands alone so that they carry no server.
var layers = []layer{
	{folder: "cmd/meridian", imports: []string{ // all but the packages of verbs, cli and seal is for tests of the whole program
		"cmd/meridian/keys", "cmd/meridian/users", "cmd/meridian/region", "cmd/meridian/move", "cmd/meridian/serve", "cmd/meridian/setup", "cmd/meridian/backups", "cmd/meridian/dev", "cmd/meridian/load", "cmd/meridian/cli",
		"cmd/meridian/auditing", "cluster/audit/trail", "cluster/audit/verify", "cmd/meridian/clitest", "cmd/meridian/bench", "cmd/meridian/config", "cmd/meridian/devregion", "cluster/backup",
		"cluster/api", "cluster/api/conns", "cluster/api/wire",
		"cluster/api/batch", "cluster/api/client", "cluster/migrate", "cluster/migrate/rowfile", "cluster", "cluster/authority", "cluster/join", "store", "crypto", "crypto/seal"}},
	{folder: "cmd/meridian/keys", imports: []string{"cmd/meridian/cli", "cmd/meridian/clitest", "cluster/api/actions", "cluster/api/wire", "cluster/api/client", "store/policy", "crypto"}},
	{folder: "cmd/meridian/users", imports: []string{"cmd/meridian/cli", "cluster/api/actions", "cluster/api/batch", "cluster/api/client", "cluster/access", "store/policy"}},
	{folder: "cmd/meridian/region", imports: []string{"cluster/backup", "cluster/authority", "cluster/transport", "cluster/wait", "cmd/meridian/cli", "cmd/meridian/config", "cluster/members", "cluster/api/actions", "cluster/api/wire", "cluster/api/client", "cluster"}},
	{folder: "cmd/meridian/move", imports: []string{"cmd/meridian/cli", "cmd/meridian/config", "cluster/api/client",
		"cluster/migrate", "cluster/migrate/rowfile", "cluster/migrate/folder", "cluster/migrate/program", "cluster/migrate/table", "crypto"}},
	{folder: "cmd/meridian/serve", imports: []string{"cluster/audit", "cluster/audit/trail", "cluster/backup", "cluster/authority", "cluster/join",
		"cmd/meridian/cli", "cmd/meridian/clitest", "cmd/meridian/config", "cmd/meridian/devregion",
		"cluster/api", "cluster/api/actions", "cluster/api/conns", "cluster/share", "cluster/access", "cluster", "cluster/transport", "store", "crypto", "crypto/seal"}},
	{folder: "cmd/meridian/dev", imports: []string{"cmd/meridian/cli", "cmd/meridian/devregion", "cluster/api/batch", "cluster/api/client", "cluster/migrate", "cluster/migrate/rowfile", "crypto"}},
	{folder: "cmd/meridian/load", imports: []string{
		"cmd/meridian/cli", "cmd/meridian/bench", "cmd/meridian/config", "cmd/meridian/devregion", "cluster/api", "cluster/api/actions", "cluster/api/client", "crypto"}},
	{folder: "cmd/meridian/cli", imports: []string{"cluster/api/actions", "store/policy", "cluster/backup", "crypto/seal", "cmd/meridian/clitest", "cmd/meridian/config", "cmd/meridian/devregion", "cluster/api/client", "cluster", "crypto"}},
	{folder: "cmd/meridian/clitest"},
	{folder: "cmd/meridian/auditing", imports: []string{"cmd/meridian/cli", "cluster/api/actions", "cluster/api/client", "cluster/audit", "cluster/audit/trail", "cluster/audit/verify", "store/durable"}},
	{folder: "cmd/meridian/setup", imports: []string{"cluster/backup", "cluster/disk", "cluster/roster", "cmd/meridian/cli", "cmd/meridian/config", "deploy/systemd",
		"cluster/api/client", "cluster", "cluster/authority", "cluster/join", "cluster/transport", "cluster/wait", "store", "store/durable", "crypto", "crypto/seal"}},
	{folder: "cmd/meridian/backups", imports: []string{"cmd/meridian/cli", "cluster/api", "cluster/api/wire", "cluster/api/client", "cluster/access",
		"cluster", "cluster/authority", "cluster/backup", "cluster/disk", "cluster/members", "cluster/wait", "store", "crypto"}},
	{folder: "deploy/systemd"},
	{folder: "cmd/meridian/bench", imports: []string{"cmd/meridian/devregion", "cluster/api/client", "crypto"}},
	{folder: "cmd/meridian/devregion", imports: []string{"cmd/meridian/config", "cluster/api/client", "cluster/transport", "crypto", "crypto/seal"}},
	{folder: "cmd/meridian/config", imports: []string{"cluster/audit/trail", "cluster/backup", "cluster/api", "cluster/api/actions", "cluster/access", "cluster", "crypto"}},
	{folder: "cluster/migrate", imports: []string{"cluster/migrate/rowfile", "cluster/migrate/migratetest", "cluster/api/batch", "cluster/api/client", "cluster", "store", "store/durable", "crypto"}},
	{folder: "cluster/migrate/folder", imports: []string{"cluster/migrate", "cluster/migrate/rowfile", "cluster/migrate/migratetest", "store/durable", "crypto"}},
	{folder: "cluster/migrate/program", imports: []string{"cluster/migrate", "cluster/migrate/rowfile", "cluster/migrate/migratetest"}},
	{folder: "cluster/migrate/table", imports: []string{"cluster/migrate", "cluster/migrate/rowfile", "crypto"}},
	{folder: "cluster/migrate/rowfile", imports: []string{"crypto"}},
	{folder: "cluster/migrate/migratetest", imports: []string{"cluster/migrate/rowfile"}}, // for tests
	{folder: "cluster/api", imports: []string{"cluster/api/actions", "cluster/api/auth", "cluster/api/wire", "cluster/api/conns", "cluster/share", "cluster/access", "cluster/audit", "cluster/audit/trail", "cluster/audit/usage", "cluster/audit/verify", // the rest is for tests
		"cluster/api/batch", "cluster/api/client", "cluster", "cluster/keys", "cluster/transport", "store", "crypto", "crypto/seal"}},
	{folder: "cluster/api/actions", imports: []string{"cluster/api/auth", "cluster/api/wire", "cluster/api/batch", "cluster/api/client", "cluster/access", "cluster/share", "cluster/wait", "cluster/audit", "cluster/audit/trail", "cluster/audit/usage",
		"cluster", "cluster/authority", "cluster/backup", "cluster/keys", "cluster/roster", "store", "store/policy", "crypto"}},
	{folder: "cluster/api/auth", imports: []string{"cluster/api/wire", "cluster/access", "cluster/share", "store/durable"}},
	{folder: "cluster/api/wire", imports: []string{"cluster/api/batch"}},
	{folder: "cluster/api/conns", imports: []string{"cluster/share", "cluster/wait"}},
	{folder: "cluster/share"},
	{folder: "cluster/api/client", imports: []string{"cluster/api/batch", "crypto"}},
	{folder: "cluster/api/batch", imports: []string{"crypto"}},
	{folder: "cluster/audit", imports: []string{"cluster/roster", "cluster/audit/trail", "cluster", "cluster/disk", "cluster/wait", "store", "crypto"}, never: []string{"net/http"}},

	{folder: "cluster/audit/trail", imports: []string{"cluster/disk", "cluster/wait", "store/durable"}, never: []string{"net"}},

	{folder: "cluster/audit/verify", imports: []string{"cluster/audit/trail"}, never: []string{"net"}},

	{folder: "cluster/audit/usage", imports: []string{"cluster", "cluster/disk", "cluster/wait", "store", "store/durable", "crypto"}, never: []string{"net"}},

	{folder: "cluster/access", imports: []string{"cluster", "cluster/share", "cluster/wait", "store", "store/durable", "store/policy", "crypto"}},
	{folder: "cluster", imports: []string{"cluster/backup", "cluster/authority", "cluster/join", "cluster/roster", "cluster/clusterpb", "cluster/disk", "cluster/jobs", "cluster/keys", "cluster/lease", "cluster/members", "cluster/raftlog", "cluster/raftnet", "cluster/transport", "cluster/wait", "store", "store/durable", "crypto", "crypto/seal"}, never: []string{"net/http"}},
	{folder: "cluster/backup", imports: []string{"cluster/disk", "cluster/join", "cluster/keys", "cluster/members", "cluster/wait", "store", "store/durable", "crypto", "crypto/seal"}, never: []string{"net", "github.com/hashicorp"}},
	{folder: "cluster/jobs", imports: []string{"cluster/keys", "store", "crypto"}, never: []string{"net", "github.com/hashicorp"}},
	{folder: "cluster/keys", imports: []string{"cluster/wait", "store", "crypto", "crypto/seal"}, never: []string{"net", "github.com/hashicorp"}},
	{folder: "cluster/members", imports: []string{"store", "cluster/clusterpb", "cluster/disk", "cluster/lease", "cluster/raftlog", "cluster/transport", "cluster/wait"}, never: []string{"net"}},
	{folder: "cluster/raftnet", imports: []string{"cluster/raftlog", "cluster/transport"}},
	{folder: "cluster/mutant"}, // for tests
	{folder: "cluster/wait"},
	{folder: "cluster/join", imports: []string{"cluster/authority", "cluster/roster", "cluster/transport"}},
	{folder: "cluster/roster", imports: []string{"store"}, never: []string{"net", "os", "github.com/hashicorp"}},
	{folder: "cluster/authority", imports: []string{"store/durable"}},
	{folder: "cluster/disk", imports: []string{"cluster/wait", "store/durable"}, never: []string{"net", "github.com/hashicorp"}},
	{folder: "cluster/raftlog", imports: []string{"cluster/disk", "store", "store/durable"}, never: []string{"net"}},
	{folder: "cluster/transport", imports: []string{"cluster/share", "cluster/authority", "cluster/clusterpb", "store", "crypto"}, never: []string{"net/http"}},
	{folder: "cluster/lease", imports: []string{"cluster/mutant"}, never: []string{"net", "os", "github.com/hashicorp"}},
	{folder: "cluster/clusterpb"},
	{folder: "cluster/simulation", imports: []string{"cluster/backup", "cluster/members", "cluster/authority", "cluster/join", "cluster/roster", "cluster", "cluster/clusterpb", "cluster/mutant", "cluster/transport", "store", "crypto", "crypto/seal"}}, // tests only
	{folder: "cluster/faults", imports: []string{"cluster/audit", "cluster/audit/trail", "cluster/audit/verify", "cluster/mutant", "cluster/api/client", "cluster",
		"cluster/migrate", "cluster/migrate/rowfile", "cluster/migrate/folder", "cluster/transport", "store", "crypto", "crypto/seal"}}, // tests only
	{folder: "store/durable"}, // whoever keeps files may use it
	{folder: "store/bounded"},
	{folder: "store/textfile"},
	{folder: "store/typo"},
	{folder: "store/policy", imports: []string{"crypto"}},
	{folder: "store", imports: []string{"store/policy", "crypto", "store/durable"}, never: []string{"net", "github.com/hashicorp", "google.golang.org/grpc"}},
	{folder: "crypto/seal", imports: []string{"crypto", "store/durable"}},
	{folder: "crypto", never: []string{"net", "go.etcd.io", "github.com/hashicorp", "google.golang.org"}},
}

// within says that folder is tree or lies below it.
func within(folder, tree string) bool {
	return folder == tree || strings.HasPrefix(folder, tree+"/")
}

// layerOf returns the innermost layer that holds folder.
func layerOf(folder string) (layer, bool) {
	var found layer
	for _, l := range layers {
		if within(folder, l.folder) && len(l.folder) > len(found.folder) {
			found = l
		}
	}
	return found, found.folder != ""
}

// layoutFaults reads every Go file of a source tree and returns what breaks the layout, one line each.
func layoutFaults(tree fs.FS) ([]string, error) {
	var faults []string
	err := fs.WalkDir(tree, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() {
			if base := entry.Name(); name != "." && (base[0] == '.' || base[0] == '_' || base == "testdata") {
				return fs.SkipDir
			}
			return nil
		}
		if path.Ext(name) != ".go" {
			return nil
		}
		source, err := fs.ReadFile(tree, name)
		if errors.Is(err, fs.ErrNotExist) {
			return nil // a file that went away while the tree was read
		} else if err != nil {
			return err
		}
		found, err := fileFaults(name, source)
		faults = append(faults, found...)
		return err
	})
	return faults, err
}

// fileFaults judges one file by the folder it is in and the packages that it imports.
func fileFaults(name string, source []byte) ([]string, error) {
	folder := path.Dir(name)
	if top, _, _ := strings.Cut(folder, "/"); !slices.Contains(codeFolders, top) {
		return []string{fmt.Sprintf("%s: Go files belong into %s", name, strings.Join(codeFolders, ", "))}, nil
	}
	own, ok := layerOf(folder)
	if !ok {
		return []string{fmt.Sprintf("%s: folder is in no layer", name)}, nil
	}
	file, err := parser.ParseFile(token.NewFileSet(), name, source, parser.ImportsOnly)
	if err != nil {
		return nil, err
	}
	var faults []string
	for _, spec := range file.Imports {
		imported, err := strconv.Unquote(spec.Path.Value)
		if err != nil {
			return nil, err
		}
		if strings.HasSuffix(name, "_test.go") && !within(imported, modulePath) {
			continue
		}
		if reason := importFault(own, imported); reason != "" {
			faults = append(faults, fmt.Sprintf("%s: %s", name, reason))
		}
	}
	return faults, nil
}

// importFault returns why a layer may not import a package, or "".
func importFault(own layer, imported string) string {
	if !within(imported, modulePath) {
		for _, never := range own.never {
			if within(imported, never) {
				return fmt.Sprintf("%s knows nothing of %s, but imports %s", own.folder, never, imported)
			}
		}
		return ""
	}
	target, ok := layerOf(strings.TrimPrefix(imported, modulePath+"/"))
	switch {
	case !ok:
		return fmt.Sprintf("imports %s, which is in no layer", imported)
	case target.folder == own.folder || slices.Contains(forAll, target.folder) || slices.Contains(own.imports, target.folder):
		return ""
	}
	return fmt.Sprintf("%s may not import %s: imports run from cmd inwards to crypto", own.folder, imported)
}

func TestLayout(t *testing.T) {
	const root = "../.."
	if _, err := os.Stat(root + "/go.mod"); err != nil {
		t.Fatalf("the module's root is not where it was: %v", err)
	}
	faults, err := layoutFaults(os.DirFS(root))
	if err != nil {
		t.Fatal(err)
	}
	for _, fault := range faults {
		t.Error(fault)
	}
}

func TestLayoutFaultsAreFound(t *testing.T) {
	source := func(imports ...string) string {
		text := "package p\n"
		for _, i := range imports {
			text += fmt.Sprintf("import _ %q\n", i)
		}
		return text
	}
	for _, test := range []struct {
		name, file, source, fault string
	}{
		{"every way inwards", "cmd/meridian/serve/a.go", source("meridian/cluster/api", "meridian/cluster", "meridian/store/storepb", "meridian/crypto/seal"), ""},
		{"main knows all verbs", "cmd/meridian/a.go", source("meridian/cmd/meridian/keys", "meridian/cmd/meridian/serve", "meridian/cmd/meridian/cli"), ""},
		{"verbs do not know one another", "cmd/meridian/keys/a.go", source("meridian/cmd/meridian/move"), "cmd/meridian/keys may not import meridian/cmd/meridian/move"},
		{"who wants a server starts a process", "cmd/meridian/dev/a.go", source("meridian/cmd/meridian/serve"), "cmd/meridian/dev may not import meridian/cmd/meridian/serve"},
		{"what verbs share knows none of them", "cmd/meridian/cli/a.go", source("meridian/cmd/meridian/keys"), "cmd/meridian/cli may not import meridian/cmd/meridian/keys"},
		{"the api reads identities", "cluster/api/a.go", source("meridian/cluster/access", "net/http"), ""},
		{"a layer's own folders", "store/storetest/a.go", source("meridian/store", "meridian/store/storepb"), ""},
		{"crypto imports nothing of the project", "crypto/a.go", source("meridian/store"), "crypto may not import meridian/store"},
		{"crypto does not know who holds its root key", "crypto/a.go", source("meridian/crypto/seal"), "crypto may not import meridian/crypto/seal"},
		{"a root-key provider is no client of the project", "crypto/seal/a.go", source("meridian/cluster/api/client"), "crypto/seal may not import meridian/cluster/api/client"},
		{"the store does not know its cluster", "store/a_test.go", source("meridian/cluster"), "store may not import meridian/cluster"},
		{"the store does not know Raft", "store/a.go", source("github.com/hashicorp/raft"), "store knows nothing of github.com/hashicorp"},
		{"the store does not know HTTP", "store/storepb/a.go", source("net/http"), "store knows nothing of net"},
		{"a node does not know its face", "cluster/a.go", source("meridian/cluster/api"), "cluster may not import meridian/cluster/api"},
		{"the transport does not know its node", "cluster/transport/a.go", source("meridian/cluster"), "cluster/transport may not import meridian/cluster"},
		{"leases have no sockets", "cluster/lease/a.go", source("net"), "cluster/lease knows nothing of net"},
		{"but their tests may", "cluster/lease/a_test.go", source("os", "net"), ""},
		{"the client carries no server", "cluster/api/client/a.go", source("meridian/cluster/api"), "cluster/api/client may not import meridian/cluster/api"},
		{"nobody imports the command", "cluster/api/a.go", source("meridian/cmd/meridian/config"), "cluster/api may not import meridian/cmd/meridian/config"},
		{"a new top-level folder", "pkg/a.go", source(), "Go files belong into cmd, crypto"},
		{"a file in the root", "a.go", source(), "Go files belong into cmd, crypto"},
		{"a package that is nowhere", "cmd/meridian/a.go", source("meridian/tools"), "imports meridian/tools, which is in no layer"},
		{"a hidden folder is no part of the module", ".ci/sdk/a.go", source("meridian/tools"), ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			faults, err := layoutFaults(fstest.MapFS{test.file: {Data: []byte(test.source)}})
			if err != nil {
				t.Fatal(err)
			}
			switch {
			case test.fault == "" && len(faults) > 0:
				t.Errorf("found a fault in a good file: %s", faults)
			case test.fault != "" && (len(faults) != 1 || !strings.Contains(faults[0], test.fault)):
				t.Errorf("faults %q, want one with %q", faults, test.fault)
			}
		})
	}
}
