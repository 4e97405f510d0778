package migrate

import (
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
		"migrate verify":                        verifyView{},
		"migrate report":                        report.Report{},
		"migrate rollback":                      rollbackView{},

		"migrate plan --places":                               loop[planView]{},
		"migrate run --places, migrate status of a directory": loop[runView]{},
		"migrate verify of a directory":                       loop[verifyView]{},
		"migrate report of a directory":                       loop[reportView]{},
		"migrate rollback of a directory":                     loop[rollbackView]{},
	}
}
