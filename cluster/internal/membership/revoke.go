package membership

import (
	"fmt"

	"meridian/cluster/internal/nodeerr"
)

// ErrRevokesItself is for another node to do: this one would not hear how it went.
var ErrRevokesItself = fmt.Errorf("%w: a node does not revoke itself: ask another", nodeerr.ErrUnavailable)
