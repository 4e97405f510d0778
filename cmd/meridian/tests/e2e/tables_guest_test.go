//go:build databases

package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/tests/link"
)

// pooler is a PgBouncer in transaction mode.
type pooler struct {
	m   *tableMigration
	dir string // holds the socket
}

func startPooler(m *tableMigration, size int) *pooler {
	s := m.server
	p := &pooler{m: m, dir: fmt.Sprintf("%s-pool%d", s.dir, size)}
	s.must(os.Mkdir(p.dir, 0o755))
	settings := fmt.Sprintf(`[databases]
* = host=%s
[pgbouncer]
pool_mode = transaction
default_pool_size = %d
auth_type = trust
auth_file = %[3]s/users
stats_users = meridian
server_check_query =
listen_port = 5432
unix_socket_dir = %[3]s
`, s.dir, size, p.dir)
	s.must(os.WriteFile(filepath.Join(p.dir, "settings"), []byte(settings), 0o644))
	s.must(os.WriteFile(filepath.Join(p.dir, "users"), []byte(`"meridian" ""`+"\n"), 0o644))
	c := exec.Command("/usr/sbin/pgbouncer", filepath.Join(p.dir, "settings"))
	if os.Geteuid() == 0 { // PgBouncer refuses to run as root
		const nobody = 65534
		s.must(exec.Command("chown", "-R", fmt.Sprint(nobody), p.dir).Run())
		c.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
	}
	s.must(c.Start())
	m.t.Cleanup(func() {
		s.must(c.Process.Kill())
		_ = c.Wait() // the exit code only repeats the signal
	})
	m.await("PgBouncer's start", func() bool { return exec.Command("pg_isready", "--host", p.dir).Run() == nil })
	return p
}

func (p *pooler) connect(database string) *pgx.Conn {
	conn, err := pgx.Connect(
		p.m.t.Context(), "postgres://meridian@/"+database+"?default_query_exec_mode=simple_protocol&host="+p.dir,
	)
	p.m.server.must(err)
	return conn
}

// totalWait returns PgBouncer's sum of the microseconds that clients have waited for a connection of the pool.
func (p *pooler) totalWait() int64 {
	console := p.connect("pgbouncer")
	defer func() { p.m.server.must(console.Close(p.m.t.Context())) }()
	rows, err := console.Query(p.m.t.Context(), "SHOW STATS")
	p.m.server.must(err)
	stats, err := pgx.CollectRows(rows, pgx.RowToMap)
	p.m.server.must(err)
	at := slices.IndexFunc(stats, func(row map[string]any) bool { return row["database"] == "postgres" })
	total, err := stats[at]["total_wait_time"].(pgtype.Numeric).Int64Value()
	p.m.server.must(err)
	return total.Int64
}

// startApplication opens all connections of a pool, and then keeps all but one of them busy until stop is called.
func (p *pooler) startApplication(size int) (stop func()) {
	t := p.m.t
	conns := make([]*pgx.Conn, size)
	for i := range conns {
		conns[i] = p.connect("postgres")
		_, err := conns[i].Exec(t.Context(), "BEGIN")
		p.m.server.must(err)
	}
	_, err := conns[0].Exec(t.Context(), "COMMIT")
	p.m.server.must(err)
	p.m.server.must(conns[0].Close(t.Context()))
	running, cancel := context.WithCancel(t.Context())
	var group sync.WaitGroup
	for _, conn := range conns[1:] {
		group.Go(func() {
			ctx := context.WithoutCancel(running)
			for running.Err() == nil {
				if _, err := conn.Exec(ctx, "SELECT pg_sleep(0.02); COMMIT; BEGIN"); err != nil {
					t.Errorf("the application failed: %v", err)
					return
				}
			}
			if err := conn.Close(ctx); err != nil {
				t.Error(err)
			}
		})
	}
	return func() {
		cancel()
		group.Wait()
	}
}

// An application shares its pool with the commands, and leaves them one connection. No client ever has to wait.
func TestTableLeavesThePoolToTheApplication(t *testing.T) {
	const rows = 2000
	d := startDev(t, "--regions", "2")
	keys := generateDataKeys(t, d.client(d.ready().Regions[0]))
	s := startDatabase(t, "postgres")
	for size, rtt := range map[int]time.Duration{2: 0, 5: 30 * time.Millisecond} {
		t.Run(fmt.Sprintf("pool of %d at %v", size, rtt), func(t *testing.T) {
			newApplication(t, s, keys, rows, false)
			m := newTableMigration(t, d, s, "--key", "id", "--context-column", "ctx")
			p := startPooler(m, size)
			defer p.startApplication(size)()
			url := "postgres://meridian@" + link.Proxy(t, "unix", p.dir+"/.s.PGSQL.5432", rtt) + "/postgres?sslmode=disable"
			for _, subcommand := range []string{"plan", "run", "verify", "rollback"} {
				before := p.totalWait()
				c := m.command(subcommand, "j")
				c.Args[slices.Index(c.Args, s.url())] = url
				result := m.finish(c, clierr.ExitOK)
				if subcommand == "run" && result.Moved != rows {
					t.Errorf("moved %d rows, want %d", result.Moved, rows)
				}
				if waited := p.totalWait() - before; waited != 0 {
					t.Errorf("%s made clients wait for the pool for %d µs, want no waiting client", subcommand, waited)
				}
			}
		})
	}
}
