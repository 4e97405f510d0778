package cliout

import (
	"bytes"
	"encoding/json"
	"flag"
	"math/rand/v2"
	"os/exec"
	"reflect"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	"github.com/google/go-cmp/cmp"
	"go.yaml.in/yaml/v4"
)

var pyYAML = flag.String("pyyaml", "", "a Python `interpreter` with PyYAML, which must read YAML output as the JSON")

// yaml11Texts are strings in YAML 1.2, but have another type in YAML 1.1.
var yaml11Texts = []string{
	"NO", "off", "Yes", "y", "N", "on", "=", "<<", "22:00", "-1:30:59", "190:20:30.15", "0b1_", "0x_", "0_", "._",
	"1_0.", "2001-12-14 21:59:43.10 -5", "2001-12-14t21:59:43", "2026-13-45", "0xffffffffffffffffffffffff", "1.0e+999",
}

// oddTexts returns strings that are hard to encode: all of Unicode in pieces of 100 characters, each control character
// by itself, and seeded random combinations of YAML's syntax.
func oddTexts() []string {
	texts := append([]string{"", strings.Repeat("long ", 300)}, yaml11Texts...)
	pieces := strings.Split("\n|\n|\n| | |\t|\r|a|0|1|e|x|_|---|...|: | #|- |null|true|.inf|\ufeff|\ufffe|\uffff|😀", "|")
	var run []rune
	for r := range rune(unicode.MaxRune + 1) {
		if isControl(r) || r <= unicode.MaxLatin1 {
			texts = append(texts, string(r))
			pieces = append(pieces, string(r))
		}
		if utf8.ValidRune(r) && (r <= 0xffff || unicode.IsGraphic(r)) {
			run = append(run, r)
		}
		if len(run) == 100 || r == unicode.MaxRune {
			texts = append(texts, string(run))
			run = nil
		}
	}
	random := rand.New(rand.NewPCG(1, 2))
	for range 5000 {
		// Often choose only among the first pieces, which are mostly white space and parts of numbers.
		choices := []int{13, 25, len(pieces)}[random.IntN(3)]
		var text string
		for range 1 + random.IntN(5) {
			text += pieces[random.IntN(choices)]
		}
		texts = append(texts, text)
	}
	return texts
}

type textList struct {
	Items []map[string][]string
}

// printOddTexts prints each of oddTexts as a map key and as a value. It prints the list twice: all at once, and
// streamed.
func printOddTexts(t *testing.T, format string) (want textList, outputs []string) {
	t.Helper()
	for _, text := range oddTexts() {
		want.Items = append(want.Items, map[string][]string{text: {text}})
	}
	var whole, streamed strings.Builder
	p := &Printer{PrinterFlags: PrinterFlags{Format: format}, Out: &whole}
	if err := Rows(p, map[string]any{"items": want.Items}, want.Items, nil, nil); err != nil {
		t.Fatal(err)
	}
	p.Out = &streamed
	err := Stream[map[string][]string]{Field: "items"}.Print(p, func(yield func(map[string][]string, error) bool) {
		for i := 0; i < len(want.Items) && yield(want.Items[i], nil); i++ {
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	return want, []string{whole.String(), streamed.String()}
}

func TestAnyTextReadsBackAndHasNoRawControlCharacter(t *testing.T) {
	for format, decode := range map[string]func([]byte, any) error{
		"json": json.Unmarshal,
		"yaml": yaml.Unmarshal,
		"jsonl": func(lines []byte, to any) error {
			items := strings.ReplaceAll(strings.TrimSpace(string(lines)), "\n", ",")
			return json.Unmarshal([]byte(`{"items":[`+items+`]}`), to)
		},
	} {
		t.Run(format, func(t *testing.T) {
			want, outputs := printOddTexts(t, format)
			for _, output := range outputs {
				for _, r := range output {
					if r != '\n' && isControl(r) {
						t.Fatalf("the output contains %U, want an escape", r)
					}
				}
				var got textList
				if err := decode([]byte(output), &got); err != nil {
					t.Fatal(err)
				}
				if !reflect.DeepEqual(want, got) {
					t.Errorf("texts (-want +got):\n%s", cmp.Diff(want, got))
				}
			}
		})
	}
}

func TestYAMLQuotesOnlyTextsThatNeedIt(t *testing.T) {
	want := map[string]string{}
	for _, text := range []string{"alias/a", "7c1e0000-0000-4000-8000-000000000001", "30d", "north", "密钥"} {
		want[text] = text + ": " + text + "\n"
	}
	for _, text := range yaml11Texts {
		want[text] = `"` + text + `": "` + text + "\"\n"
	}
	for text, line := range want {
		var got strings.Builder
		if err := writeYAML(&got, map[string]string{text: text}); err != nil || got.String() != line {
			t.Errorf("got %q, %v; want %q", got.String(), err, line)
		}
	}
}

// Scripts search the output line by line.
func TestYAMLKeepsALongTextOnOneLine(t *testing.T) {
	text := strings.Repeat("long ", 100) + "text"
	want := "description: " + text + "\n"
	var got strings.Builder
	if err := writeYAML(&got, map[string]string{"description": text}); err != nil || got.String() != want {
		t.Errorf("got %q, %v; want %q", got.String(), err, want)
	}
}

// A YAML 1.1 parser reads 1e-7 as a string, so the output must be 1.0e-7.
func TestYAMLNumbersWithAnExponentHaveADot(t *testing.T) {
	var got strings.Builder
	const want = "- 1.0e-7\n- 1.5e+30\n- 2\n"
	if err := writeYAML(&got, []float64{1e-7, 1.5e30, 2}); err != nil || got.String() != want {
		t.Errorf("got %q, %v; want %q", got.String(), err, want)
	}
}

// PyYAML, which follows YAML 1.1, must read the YAML output of hard-to-encode strings back as the same strings.
func TestPyYAMLReadsBackEveryText(t *testing.T) {
	if *pyYAML == "" {
		t.Skip("needs -pyyaml")
	}
	const program = `import json, sys, yaml
json.dump(yaml.safe_load(sys.stdin.buffer), sys.stdout, default=repr)`
	want, outputs := printOddTexts(t, "yaml")
	python := exec.CommandContext(t.Context(), *pyYAML, "-c", program)
	python.Stdin = strings.NewReader(outputs[1])
	python.Stderr = t.Output()
	text, err := python.Output()
	if err != nil {
		t.Fatal(err)
	}
	var got textList
	if err := json.Unmarshal(text, &got); err != nil {
		t.Fatal(err)
	}
	if !reflect.DeepEqual(want, got) {
		t.Errorf("texts (-want +got):\n%s", cmp.Diff(want, got))
	}
}

func TestJSONWriterEscapesACharacterThatSpansWrites(t *testing.T) {
	var got bytes.Buffer
	w := JSONWriter(&got)
	for _, b := range []byte("\"ä\u202e😀\u009b\"\n") {
		if n, err := w.Write([]byte{b}); n != 1 || err != nil {
			t.Fatalf("Write returned %d, %v; want 1, nil", n, err)
		}
	}
	if want := `"ä\u202e😀\u009b"` + "\n"; got.String() != want {
		t.Errorf("got %q, want %q", got.String(), want)
	}
}
