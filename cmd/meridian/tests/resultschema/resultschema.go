// Package resultschema checks the JSON results that tests see against the schema of `meridian man --schema`.
package resultschema

import (
	"bytes"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/command"
)

var jsonFlag = regexp.MustCompile(` (-o ?|--output[ =])json `)

// asksForJSON reports whether a command line has --output json.
func asksForJSON(args []string) bool {
	return jsonFlag.MatchString(" " + strings.Join(args, " ") + " ")
}

// Check returns an error unless stdout matches a definition that names the command in args. It ignores a command that
// was not asked for JSON, or that printed no result.
func Check(args []string, stdout string) error {
	if !asksForJSON(args) || stdout == "" || slices.Contains(args, "--explain-api") {
		return nil
	}
	mutex.Lock()
	defer mutex.Unlock()
	if err := check(args, stdout); err != nil {
		return fmt.Errorf("the result of meridian %s does not match man --schema: %w", strings.Join(args, " "), err)
	}
	return nil
}

var (
	mutex sync.Mutex // cobra's lookups change the command tree
	root  = sync.OnceValue(command.NewRoot)
)

func check(args []string, stdout string) error {
	definitions, err := compile()
	if err != nil {
		return err
	}
	c, _, err := root().Find(args)
	if err != nil {
		return err
	}
	result, err := jsonschema.UnmarshalJSON(strings.NewReader(stdout))
	if err != nil {
		return err
	}
	var mismatches []error
	for name, schema := range definitions {
		isDryRun := slices.Contains(args, "--dry-run") && strings.Contains(name, "--dry-run")
		if !isDryRun && !slices.Contains(commandsIn(name), c) {
			continue
		}
		err := schema.Validate(result)
		if err == nil {
			return nil
		}
		mismatches = append(mismatches, err)
	}
	if mismatches == nil {
		return errors.New("no definition names the command")
	}
	return errors.Join(mismatches...)
}

// compile returns the schema's definitions by their names.
var compile = sync.OnceValues(func() (map[string]*jsonschema.Schema, error) {
	var text bytes.Buffer
	if err := command.WriteSchema(&text); err != nil {
		return nil, err
	}
	document, err := jsonschema.UnmarshalJSON(&text)
	if err != nil {
		return nil, err
	}
	compiler := jsonschema.NewCompiler()
	if err := compiler.AddResource("urn:results", document); err != nil {
		return nil, err
	}
	definitions := map[string]*jsonschema.Schema{}
	for name := range document.(map[string]any)["$defs"].(map[string]any) {
		definitions[name], err = compiler.Compile("urn:results#/$defs/" + url.PathEscape(name))
		if err != nil {
			return nil, err
		}
	}
	return definitions, nil
})

// commandsIn returns the commands in the name of a definition, such as "key enable, disable; alias create". An item
// may omit the first words of the item before it.
func commandsIn(name string) (commands []*cobra.Command) {
	group := root()
	for _, item := range strings.FieldsFunc(name, func(r rune) bool { return r == ',' || r == ';' }) {
		for ; group != nil; group = group.Parent() {
			if c, _, err := group.Find(strings.Fields(item)); err == nil && c != group {
				commands = append(commands, c)
				group = c.Parent()
				break
			}
		}
		if group == nil { // the item is no command
			group = root()
		}
	}
	return commands
}
