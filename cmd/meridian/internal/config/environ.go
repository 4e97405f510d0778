package config

import (
	"regexp"
	"strings"
)

// injectedVariable matches, as NAME=VALUE, the variables that Kubernetes sets for each Service in a pod's namespace and
// that Docker sets for each linked container. They begin with the name of the Service or link, so they begin with
// EnvPrefix if that name is meridian, meridian-headless or the like. _PORT and _NAME are also plausible mistakes, so
// their values must have the injected form too.
var injectedVariable = regexp.MustCompile(`^[^=]*[^=_]_(` + strings.Join([]string{
	`SERVICE_HOST=`,
	`SERVICE_PORT(_[^=]+)?=`,
	`PORT=(tcp|udp|sctp)://`,
	`PORT_[0-9]+_(TCP|UDP|SCTP)(_[^=]+)?=`,
	`NAME=/`,     // Docker: the name of the linked container
	`ENV_[^=]+=`, // Docker: the environment of the linked container
}, "|") + `)`)

// DefinesNode reports whether an environment, in the format of os.Environ, has a setting of the node section. Such an
// environment can be a node's whole configuration.
func DefinesNode(environ []string) bool {
	for _, variable := range environ {
		if strings.HasPrefix(variable, envName("node.")) && !injectedVariable.MatchString(variable) {
			return true
		}
	}
	return false
}
