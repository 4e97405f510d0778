// Package healthcheck lets an HTTP server that has the routes GET /healthz and GET /readyz serve the health checks that
// load balancers send by default.
package healthcheck

import "net/http"

// Adapt wraps the server's handler so that OPTIONS, which HAProxy sends unless told otherwise, checks the same as GET.
// An OPTIONS or HEAD request that names no path checks readiness. GET / is left alone, because it may be the call of an
// API client that has the wrong port.
func Adapt(server *http.Server) {
	server.DisableGeneralOptionsHandler = true // it would pass "OPTIONS *" even if the server is not ready
	next := server.Handler
	server.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodOptions || r.Method == http.MethodHead {
			switch r.URL.Path {
			case "/", "*":
				r = asGet(r, "/readyz")
			case "/healthz", "/readyz", "/readyz/pair":
				r = asGet(r, r.URL.Path)
			}
		}
		next.ServeHTTP(w, r)
	})
}

// asGet returns a copy of r that asks for path with GET. The server still omits the body of a response to HEAD.
func asGet(r *http.Request, path string) *http.Request {
	get := r.Clone(r.Context())
	get.Method = http.MethodGet
	get.URL.Path = path
	get.RequestURI = path
	return get
}
