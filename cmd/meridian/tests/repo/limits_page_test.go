package repo

import (
	"go/constant"
	"go/token"
	"go/types"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"meridian/cmd/meridian/internal/config"
)

// Each figure of docs/reference/limits.md is a link to the constant that it comes from: [64 KiB](../file.go "Name").
func TestLimitsPageIsWhatTheCodeSays(t *testing.T) {
	read := func(name string) string { return readFile(t, filepath.Join("docs/reference", name)) }
	asNumbers := strings.NewReplacer(",", "", " KiB", "<<10", " MiB", "<<20", " ms", "*0.001", " s", "", " minutes", "*60", " hours", "*3600", " days", "*86400",
		"time.Millisecond", "0.001", "time.Second", "1", "time.Minute", "60", "time.Hour", "3600")
	page := read("limits.md")
	figures := regexp.MustCompile(`\[([^]]+)\]\((\S+\.go) "(\w+)"\)`).FindAllStringSubmatch(page, -1)
	if len(figures) < 40 {
		t.Errorf("only %d figures; want at least 40", len(figures))
	}
	for _, figure := range figures {
		value := regexp.MustCompile(`\b` + figure[3] + `(?: +=|:) +([^,}/\n]+)`).FindStringSubmatch(read(figure[2]))
		if value == nil {
			t.Errorf("%s: there is no such constant", figure[0])
			continue
		}
		same, err := types.Eval(token.NewFileSet(), nil, token.NoPos, asNumbers.Replace(figure[1]+"=="+value[1]))
		if err != nil || !constant.BoolVal(same.Value) {
			t.Errorf("%s: the code has %s (%v)", figure[0], value[1], err)
		}
	}
	for field := range reflect.TypeFor[config.Limits]().Fields() {
		if setting := "`limits." + field.Tag.Get("key") + "`"; !strings.Contains(page, setting) {
			t.Errorf("%s is not there", setting)
		}
	}
}
