package console

import (
	"bytes"
	"context"
	"fmt"
	"html/template"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/cli/process"
	"meridian/cmd/meridian/internal/kms"
	"meridian/cmd/meridian/internal/regionstatus"
)

// pageTimeout limits the API calls of one page together.
const pageTimeout = 45 * time.Second

// maxPageNumber keeps the offset of a page far from overflowing.
const maxPageNumber = 1_000_000

// frame holds the request for a page, and the parts that all pages have.
type frame struct {
	Title   string
	Section string // the entry of the navigation to which the page belongs
	Regions []Region
	Region  Region // the one that the URL names, or else the first
	Query   url.Values
	Failure *failure // set if the page as a whole cannot be shown
	shell            // makes the commands for Region

	// PairStatus is set on a page with a paired key or user.
	PairStatus result[*regionstatus.Pair]
	// counterparts has the URL of the page's key or user in each region that has it.
	counterparts map[string]string

	status   int
	session  *cli.Session // calls Region; nil outside inRegion
	warnings bytes.Buffer // the session's warnings, one on each line
}

// document is the data of the template "layout".
type document[Body any] struct {
	*frame
	Body Body
}

// pageHandler returns the handler that shows the result of load with the template of the given name.
func pageHandler[Body any](c *Console, name string, load func(context.Context, *frame) Body) http.Handler {
	page := template.New("").Funcs(templateFuncs)
	template.Must(page.ParseFS(files, "templates/layout.html", "templates/"+name+".html"))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), pageTimeout)
		defer cancel()
		f := c.newFrame(name, r.URL)
		data := document[Body]{frame: f}
		if f.Failure == nil {
			data.Body = load(ctx, f)
		}
		var html bytes.Buffer
		if err := page.ExecuteTemplate(&html, "layout", data); err != nil {
			http.Error(w, "The page could not be rendered: "+err.Error(), http.StatusInternalServerError)
			return
		}
		w.Header().Set("Content-Type", "text/html; charset=utf-8")
		w.WriteHeader(f.status)
		_, _ = io.WriteString(w, escapeBidi(html.String())) // It fails only if the browser has left.
	})
}

// sections maps the pages that have no entry in the navigation to the entry that leads to them.
var sections = map[string]string{"key": "keys", "request": "audit", "runbooks": "overview", "user": "users"}

func (c *Console) newFrame(page string, u *url.URL) *frame {
	f := &frame{
		Title:   strings.ToUpper(page[:1]) + page[1:],
		Section: page,
		Regions: c.regions,
		Region:  c.regions[0],
		status:  http.StatusOK,

		counterparts: map[string]string{},
	}
	if section, found := sections[page]; found {
		f.Section = section
	}
	var err error
	f.Query, err = url.ParseQuery(u.RawQuery)
	if err != nil {
		f.fail(clierr.UsageError("the address is malformed: %w", err))
	}
	if id := f.Param("region"); id != "" {
		at := slices.IndexFunc(c.regions, func(r Region) bool { return r.ID == id })
		if at < 0 {
			f.fail(clierr.Fail(clierr.ExitNotFound, fmt.Errorf("this console does not show a region %q", id)))
		} else {
			f.Region = c.regions[at]
		}
	}
	f.shell = shell{flags: f.Region.Flags, regions: c.regions, menus: new(int)}
	return f
}

// inRegion adapts the loader of a page that calls the region of its URL.
func inRegion[Body any](load func(context.Context, *frame) Body) func(context.Context, *frame) Body {
	return func(ctx context.Context, f *frame) (body Body) {
		if f.Region.Err != nil {
			f.Failure = newFailure(f.Region.Err)
			return body
		}
		session := *f.Region.Session // The copy has its own warnings, and shares the client.
		session.Printer = &cliout.Printer{Out: io.Discard, Err: &f.warnings}
		f.session = &session
		return load(ctx, f)
	}
}

// loadPairStatus sets PairStatus if one of the objects with these pairings is paired.
func (f *frame) loadPairStatus(ctx context.Context, pairings ...*kms.Pairing) {
	if slices.ContainsFunc(pairings, (*kms.Pairing).IsPaired) {
		status, err := regionstatus.Describe(ctx, f.session)
		f.PairStatus = newResult(status.Pair, err)
		f.pair = status.Pair
	}
}

// correctHomes makes the survivor the home of paired objects. Until its rejoin, a region that was taken over from still
// reports the former homes. loadPairStatus must have returned.
func (f *frame) correctHomes(pairings ...*kms.Pairing) {
	for _, pairing := range pairings {
		if survivor := f.survivorOf(pairing); survivor != "" && pairing.Home != "" {
			pairing.Home = survivor
		}
	}
}

// correctKeyHome is like correctHomes for a key, whose home is also its primary region.
func (f *frame) correctKeyHome(k kms.Key) {
	f.correctHomes(k.Pairing)
	if f.survivorOf(k.Pairing) != "" && k.MultiRegion != nil {
		k.MultiRegion.Primary = k.Pairing.Home
	}
}

// fail replaces the page with an explanation of err.
func (f *frame) fail(err error) {
	f.Failure = newFailure(err)
	switch clierr.ExitCode(err) {
	case clierr.ExitNotFound:
		f.status = http.StatusNotFound
	case clierr.ExitUsage:
		f.status = http.StatusBadRequest
	case clierr.ExitUnavailable: // Any other region may have the page's key or user.
		for _, other := range f.Regions {
			f.counterparts[other.ID] = f.Changed("region", other.ID)
		}
	}
}

// Param returns a parameter of the URL, without the white space that pasting tends to add.
func (f *frame) Param(name string) string { return strings.TrimSpace(f.Query.Get(name)) }

// pageNumber returns the parameter "page", which is 1 by default.
func (f *frame) pageNumber() (int, error) {
	if f.Param("page") == "" {
		return 1, nil
	}
	number, err := strconv.Atoi(f.Param("page"))
	if err != nil || number < 1 || number > maxPageNumber {
		return 0, clierr.UsageError("the page must be a number from 1 to %d", maxPageNumber)
	}
	return number, nil
}

// Link returns the URL of a page of the current region. params are names and values in turn.
func (f *frame) Link(page string, params ...string) string {
	return link(page, url.Values{"region": {f.Region.ID}}, params)
}

// Changed returns the URL of the current page with some parameters replaced. An empty value removes a parameter.
func (f *frame) Changed(params ...string) string { return link("", f.Query, params) }

func link(page string, base url.Values, params []string) string {
	query := url.Values{}
	for name := range base {
		query.Set(name, base.Get(name))
	}
	for pair := range slices.Chunk(params, 2) {
		query.Set(pair[0], pair[1])
	}
	for name := range query {
		if query.Get(name) == "" {
			query.Del(name)
		}
	}
	return page + "?" + query.Encode()
}

// InRegion returns the URL of the page's key or user in another region, or else that of the current section there. A
// list keeps its search, from the first page.
func (f *frame) InRegion(id string) string {
	if counterpart, found := f.counterparts[id]; found {
		return counterpart
	}
	return link(f.Section, f.Query, []string{"region", id, "page", "", "before", "", "now", ""})
}

// RegionalSections lists the entries of the navigation whose pages show one region.
func (f *frame) RegionalSections() []string { return []string{"keys", "users", "audit"} }

// Shows reports whether the console has pages for a region.
func (f *frame) Shows(id string) bool {
	return slices.ContainsFunc(f.Regions, func(r Region) bool { return r.ID == id })
}

// Version returns the version of the program.
func (f *frame) Version() string { return process.Version() }

// pager holds the links between numbered pages of a list.
type pager struct {
	First, Last, Total int // the numbers of the items on this page, and of all items
	Previous, Next     string
}

func (f *frame) newPager(number, size, total int) pager {
	p := pager{First: (number-1)*size + 1, Last: min(number*size, total), Total: total}
	if number > 1 {
		lastPage := max(1, (total+size-1)/size)
		p.Previous = f.Changed("page", strconv.Itoa(min(number-1, lastPage)))
	}
	if p.Last < total {
		p.Next = f.Changed("page", strconv.Itoa(number+1))
	}
	return p
}

// concurrently runs the loaders of a page's parts, and waits for them.
func concurrently(loaders ...func()) {
	var wg sync.WaitGroup
	for _, load := range loaders {
		wg.Go(load)
	}
	wg.Wait()
}

// noBody is the body of a page that is complete in its template.
type noBody struct{}

func loadRunbooks(context.Context, *frame) noBody { return noBody{} }

func loadMissing(_ context.Context, f *frame) noBody {
	f.Title = "No such page"
	f.status = http.StatusNotFound
	return noBody{}
}
