package migrate

import (
	"meridian/cluster/migrate/remote"
	"meridian/cluster/migrate/report"
)

// Results returns the type that each command prints with --output json, for generating the schema.
func Results() map[string]any {
	return map[string]any{
		"key census":                            censusView{},
		"key retire":                            retirement{},
		"key retire with several keys or --tag": retiredSet{},
		"key retire --version old":              retiredSet{},
		"migrate plan":                          planView{},
		"migrate run, migrate status":           runView{},
		"migrate verify":                        remote.Verification{},
		"migrate report":                        report.Report{},
		"migrate rollback":                      rollbackView{},
	}
}
