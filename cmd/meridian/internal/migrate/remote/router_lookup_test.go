package remote

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"meridian/cmd/meridian/internal/migrate"
	"meridian/cmd/meridian/internal/migrate/rowfile"
)

// rowsOf reads rows of JSON lines.
func rowsOf(t *testing.T, lines ...string) (rows []*rowfile.Row) {
	t.Helper()
	input := rowfile.NewJSONLines(strings.NewReader(strings.Join(lines, "\n")), rowfile.DefaultColumns)
	for range lines {
		row, err := input.Next()
		if err != nil || row.Err != nil {
			t.Fatalf("Next returned %+v, %v; want no error", row, err)
		}
		rows = append(rows, row)
	}
	return rows
}

// A mapping that names a key by its id needs nothing else of it: the source is not asked.
func TestSourceIsAskedForAliasesAlone(t *testing.T) {
	from, to := newFakeRegion(t, "cn-a", 1), newFakeRegion(t, "cn-b", 1)
	for rule, asked := range map[string]int{from.key.String() + " => alias/pay": 0, "alias/* => alias/*": 1} {
		mapping, err := ParseMapping([]string{rule})
		if err != nil {
			t.Fatal(err)
		}
		clear(from.calls)
		ways, err := newRouter(from.region(t), to.region(t), mapping).routeAll(t.Context(), rowsOf(t, from.row(t, "1", ""), from.row(t, "2", "")))
		if err != nil || len(ways) != 2 || ways[1].rowErr != nil || ways[1].value.target != to.key.String() {
			t.Fatalf("%s: ways, err = %+v, %v; "+
				"want len(ways) = 2, ways[1].rowErr = nil, ways[1].value.target = %v and no error",
				rule, ways, err, to.key.String())
		}
		if from.calls["ListAliasesByKeyId"] != asked || len(from.calls) != asked {
			t.Errorf("%s: the source was asked %v; "+
				`want from.calls["ListAliasesByKeyId"] = %v and len(from.calls) = %v`, rule, from.calls, asked, asked)
		}
	}
}

// A region is asked for many keys at once: none of these calls is answered before all have come.
func TestKeysAreAskedForAtOnce(t *testing.T) {
	from, to := newFakeRegion(t, "cn-a", 1), newFakeRegion(t, "cn-b", 1)
	came, all := make(chan struct{}, migrate.DefaultParallel), make(chan struct{})
	go func() {
		for range migrate.DefaultParallel {
			<-came
		}
		close(all)
	}()
	to.blind(t, "DescribeKey", func(map[string]string) any {
		came <- struct{}{}
		select {
		case <-all:
		case <-time.After(20 * time.Second):
			t.Error("the others are not asked for meanwhile")
		}
		return map[string]any{"KeyMetadata": map[string]string{"KeyId": to.key.String()}}
	})
	var lines []string
	for i := range migrate.DefaultParallel {
		lines = append(lines, strings.Replace(from.row(t, "x", ""), "{", fmt.Sprintf(`{"to":"alias/%d",`, i), 1))
	}
	if _, err := newRouter(from.region(t), to.region(t), Mapping{}).routeAll(t.Context(), rowsOf(t, lines...)); err != nil {
		t.Error(err)
	}
}
