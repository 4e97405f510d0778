package repo

import (
	"go/ast"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"meridian/store/storetest/tier"
)

// closedType matches the types whose values hold a descriptor, a lock or a goroutine until they are closed.
var closedType = regexp.MustCompile(`^\*?(os\.(File|Root)|net\.(Conn|Listener)|database/sql\.(DB|Rows|Conn|Stmt)|` +
	`io\.ReadCloser|go\.etcd\.io/bbolt\.DB|meridian/.*(store\.(Store|View|Snapshot)|datadir\.Lock|disk\.LockedFile|` +
	`backup\.(PartialFile|Stream|Checked)|backupfile\.Backup|recovery\.Source|journal\.Journal|` +
	`undo\.(Reader|Pairs)|(raftlog|auditlog|undo)\.Log))$`)

const adviceOnClosing = `A function that opens something must close it, return it or store it, on every path.
Close it. If it has another owner, add the line to the list, below a comment that gives the reason.
Remove a line that is gone.`

// A file that stays open keeps its lock and its disk space, and a view keeps the database from reusing pages. Few tests
// notice that, least of all after a failure. So this test follows such values as TestSecretsAreWiped follows secrets.
func TestWhatIsOpenedIsClosed(t *testing.T) {
	tier.Slow(t)
	if runtime.GOOS != "linux" {
		t.Skip("the list describes the code for Linux")
	}
	t.Parallel()
	isInside := func(path string) bool { return strings.HasPrefix(path, "meridian/") }
	p := loadProgram(t, "meridian/cmd/meridian", isInside)
	found := findings{}
	for name, declaration := range p.declarations {
		if function, isFunction := declaration.(*ast.FuncDecl); isFunction && function.Body != nil {
			for variable, position := range p.followSecrets(function, closedType, nil).dropped {
				found[shorten(name)+": "+variable] = position
			}
		}
	}
	checkFindings(t, found, "cmd/meridian/tests/repo/testdata/closing-exceptions.txt", adviceOnClosing)
}
